"""Transactional steps and an outbox for SQLAlchemy 2, synchronous or async.

docs/reference/database.md has the rules.
"""

import asyncio
import functools
import inspect
import re
import sqlite3
import threading
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, nullcontext
from typing import Any, Concatenate, Unpack, cast, overload

import sqlalchemy as sa
from sqlalchemy import exc
from sqlalchemy.orm import Session
lazy from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession

from fusee.base.errors import ConfigError
from fusee.integrations.connection import (
    Connection,
    Driver,
    Result,
    check_dialect,
    code_of,
    must_discard,
    run_inline,
)
from fusee.integrations.database import BaseDatabase, StepOptions
from fusee.integrations.engine_events import ensure_listener, listen
from fusee.integrations.relay import Relay
from fusee.integrations.scoped_sessions import StepRegistry
from fusee.integrations.settings import SQLITE_DURABLE, set_synchronous
from fusee.integrations.step_sessions import StepSessions, watch_engine
from fusee.integrations.steps import LOGGER, scope_of_step
from fusee.integrations.uncommitted import UncommittedCheck
from fusee.integrations.watchdog import Watch, WatchedPing
lazy from fusee.integrations.outbox import OutboxRequest
lazy from fusee.io.encryption.keys import KeySource
lazy from fusee.sdk.interceptors import Interceptor
lazy from fusee.sdk.messages import SignalSender
lazy from fusee.sdk.workflow import Workflow

__all__ = ["Database", "Relay", "metadata"]


metadata = sa.MetaData()
"""Fusee's two tables. Add it to Alembic's `target_metadata`, or call its `create_all`."""

sa.Table(
    "fusee_results",
    metadata,
    sa.Column("namespace", sa.Text, primary_key=True),
    sa.Column("step_key", sa.Text, primary_key=True),
    sa.Column("result", sa.LargeBinary),
    sa.Column("check_us", sa.BigInteger, nullable=False),
    sa.Column("unused_us", sa.BigInteger, nullable=False),
    sa.Index("fusee_results_due", "namespace", "check_us"),
)
sa.Table(
    "fusee_outbox",
    metadata,
    sa.Column("id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), primary_key=True),
    sa.Column("outbox", sa.Text, nullable=False),
    sa.Column("workflow_id", sa.Text, nullable=False),
    sa.Column("action", sa.Text, nullable=False),
    sa.Column("request", sa.LargeBinary, nullable=False),
    sa.Column("created_us", sa.BigInteger, nullable=False),
    sa.Column("due_us", sa.BigInteger, nullable=False),
    sa.Column("lease", sa.Text, nullable=False),
    sa.Column("attempts", sa.BigInteger, nullable=False),
    sa.Column("error", sa.Text, nullable=False),
    sa.Column("is_refused", sa.Boolean, nullable=False),
    sa.Index("fusee_outbox_waiting", "outbox", "is_refused", "id"),
    sa.Index("fusee_outbox_due", "workflow_id", "outbox", "due_us"),
    sqlite_autoincrement=True,
)
_INSERT_ROW = metadata.tables["fusee_outbox"].insert()
_TEXT_AUTOFLUSHES = not sa.__version__.startswith("2.0.")
"""Whether a session flushes before a textual statement."""


class Database(BaseDatabase):
    """The application's PostgreSQL or SQLite database, reached through SQLAlchemy.

    It opens no connection and starts no thread until it is used, so it may be created before a
    fork. On SQLite, it makes the engine begin a transaction before a savepoint, which the driver
    would otherwise commit at its release.

    Args:
        engine: SQLAlchemy's `Engine` or `AsyncEngine`. Steps get its isolation level by default.
        sessions: Creates the session of a step, such as a `sessionmaker` or SQLModel's `Session`.
            It must use `engine`, or the `bind` that it is given. The default is SQLAlchemy's
            `Session` or `AsyncSession`.
        join_scoped_session: Inside a step, the `scoped_session` given as `sessions` returns a
            second session in the step's transaction. By default, it commits by itself.
        key: Encrypts the arguments in the outbox. Pass what `Engine.open` gets.
        outbox: A name for this application's rows, if several applications with engines of their
            own share the tables.
        interceptors: Their method `start` sets the headers of the starts in the outbox.

    Raises:
        ConfigError: The database is of another kind, the key is invalid, or there is no
            `scoped_session` to join.
    """

    def __init__(
        self,
        engine: sa.Engine | AsyncEngine,
        *,
        sessions: Callable[..., Session | AsyncSession] | None = None,
        join_scoped_session: bool = False,
        key: KeySource | None = None,
        outbox: str = "default",
        interceptors: Iterable[Interceptor] = (),
    ) -> None:
        if join_scoped_session and not _is_scoped(sessions):
            raise ConfigError("join_scoped_session needs a scoped_session; pass it as sessions=...")
        self._driver = _Driver(engine, sessions, joins=join_scoped_session)
        super().__init__(self._driver, key, outbox, interceptors)

    @overload
    def step[**P, R](self, function: Callable[Concatenate[Any, P], R], /) -> Callable[P, R]: ...
    @overload
    def step[**P, R](
        self, /, **options: Unpack[StepOptions]
    ) -> Callable[[Callable[Concatenate[Any, P], R]], Callable[P, R]]: ...
    def step(self, function: Any = None, /, **options: Any) -> Any:
        """Make a function a step whose writes to this database take effect exactly once.

        The function gets a session as its first argument, which workflows leave out. All of its
        work commits when it returns, and none if it raises.

        Args:
            function: The function, when the decorator is used without parentheses. It is
                `async def` if the engine is async.
            **options: `name`, `retry`, `timeout`, `on_cancel`, `heartbeat` and `limit`, as for
                `fusee.step`. `isolation_level` is "READ COMMITTED", "REPEATABLE READ" or
                "SERIALIZABLE"; SQLite is always serializable.
        """
        return self._step(function, options, takes_session=True)

    @overload
    def start[**P](
        self,
        session: Session | sa.Connection,
        workflow: Workflow[P, Any],
        workflow_id: str,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> None: ...
    @overload
    def start[**P](
        self,
        session: AsyncSession | AsyncConnection,
        workflow: Workflow[P, Any],
        workflow_id: str,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Coroutine[Any, Any, None]: ...
    def start(
        self, session: Any, workflow: Any, workflow_id: str, /, *args: Any, **kwargs: Any
    ) -> Any:
        """Start a run if the session's transaction commits. Await this if the session is async.

        Args:
            session: A session or a connection of this database.
            workflow: The workflow. Options come from `db.options(...)`, as for `Engine.start`.
            workflow_id: The ID of the run.
            *args: The workflow's arguments after `ctx`.
            **kwargs: The workflow's keyword arguments.

        Raises:
            PayloadMismatch: The arguments do not match the workflow's signature.
            UnknownQueue: The queue is given by a name that neither this process nor the engine has.
            ConfigError: The database lacks Fusee's tables, or the session is in autocommit mode.
        """
        _check_session(session)
        return self._add(session, self._start_request(workflow, workflow_id, args, kwargs))

    @overload
    def signal[T](
        self,
        session: Session | sa.Connection,
        workflow_id: str,
        signal: SignalSender[T] | str,
        value: T = ...,
        /,
        *,
        signal_id: str | None = None,
    ) -> None: ...
    @overload
    def signal[T](
        self,
        session: AsyncSession | AsyncConnection,
        workflow_id: str,
        signal: SignalSender[T] | str,
        value: T = ...,
        /,
        *,
        signal_id: str | None = None,
    ) -> Coroutine[Any, Any, None]: ...
    def signal(
        self,
        session: Any,
        workflow_id: str,
        signal: SignalSender[Any] | str,
        value: Any = None,
        /,
        *,
        signal_id: str | None = None,
    ) -> Any:
        """Signal a run if the session's transaction commits. Await this if the session is async.

        Args:
            session: A session or a connection of this database.
            workflow_id: The ID whose newest run gets the signal.
            signal: The signal's definition, or its name.
            value: The signal's value.
            signal_id: The run receives only the first signal with this ID.

        Raises:
            EncodeError: The value does not have the signal's type.
            ConfigError: The database lacks Fusee's tables, or the session is in autocommit mode.
        """
        _check_session(session)
        return self._add(session, self._signal_request(workflow_id, signal, value, signal_id))

    def _add(self, session: Any, request: OutboxRequest) -> Any:
        """Write a row, or return the coroutine that does so if the session is async."""

        def add(synchronous: Any) -> Any:
            return run_inline(self._write_to_outbox(synchronous, request))

        if _is_scoped(session):
            session = session()
        return session.run_sync(add) if hasattr(session, "run_sync") else add(session)

    async def _write_to_outbox(self, session: Any, request: OutboxRequest) -> None:
        bind = self._driver.bind_in(session) if hasattr(session, "get_bind") else None
        connection = session if bind is None else session.connection(bind_arguments={"bind": bind})
        if not connection.in_transaction():  # A listener may send BEGIN now.
            connection.begin()
        if _commits_each_statement(connection):
            raise ConfigError(
                "db.start and db.signal commit with your other writes, but this connection commits"
                " each statement; use one that is not in autocommit mode"
            )
        if bind is not None and _TEXT_AUTOFLUSHES:
            session._autoflush()  # The listeners of a flush may write rows that must come first.
        own = _Connection(connection, self._driver)
        async with scope_of_step(self._driver, own):
            await self._outbox.add(own, request)


def _check_session(session: object) -> None:
    if not hasattr(session, "execute"):
        raise TypeError(f"the first argument is the transaction's session, not {session!r}")


def _is_scoped(sessions: object) -> bool:
    return hasattr(sessions, "session_factory") and hasattr(sessions, "registry")


async def _result(returned: Any) -> Any:
    """Await what a method of an async class returns. The synchronous classes have the same ones."""
    return await returned if inspect.isawaitable(returned) else returned


def _commits_each_statement(connection: sa.Connection) -> bool:
    """Return whether the driver is in autocommit mode, and has no open transaction."""
    pooled: Any = connection.connection
    if connection.dialect.name != "sqlite":
        return getattr(pooled.dbapi_connection, "autocommit", False) is True
    raw = getattr(pooled.driver_connection, "_conn", pooled.driver_connection)  # Unwrap aiosqlite.
    if raw.in_transaction:
        return False
    try:
        return raw.isolation_level is None or getattr(raw, "autocommit", False) is True
    except sqlite3.ProgrammingError:  # Only the connection's own thread may read `autocommit`.
        return False


def _begin_before_savepoint(connection: sa.Connection, _name: str | None) -> None:
    """SQLite's drivers begin only before a write, so a first savepoint would commit (DB-9)."""
    raw: Any = connection.connection.driver_connection
    if not (raw.in_transaction or _commits_each_statement(connection)):
        connection.exec_driver_sql(f"BEGIN {raw.isolation_level}")


def _set_synchronous(connection: sa.Connection, level: int) -> int:
    """Use the driver's own cursor, because SQLAlchemy would begin a transaction first."""
    pooled: Any = connection.connection
    return set_synchronous(pooled, level, in_transaction=pooled.driver_connection.in_transaction)


class _LevelIsFixed(ConfigError):
    """PostgreSQL cannot change the isolation level of a transaction after its first query."""


def _needs_level_in_sql(connection: sa.Connection) -> bool:
    """Return whether SQLAlchemy's own way to set an isolation level would do harm.

    It sets the level of pg8000's whole session (DB-16). With other drivers, it fails or rolls back
    if a listener of the pool has begun the transaction (DB-27).
    """
    raw: Any = connection.connection.driver_connection
    if connection.dialect.driver == "asyncpg":
        return bool(raw.is_in_transaction())
    return not hasattr(raw, "info") or bool(raw.info.transaction_status)  # Only psycopg has it.


def _begin_at(connection: sa.Connection, isolation_level: str | None) -> None:
    """Begin a transaction, and keep what the application's listeners have executed in it."""
    uses_sql = isolation_level is not None and _needs_level_in_sql(connection)
    if isolation_level is not None and not uses_sql:
        connection.execution_options(isolation_level=cast("Any", isolation_level))
    connection.begin()
    if not uses_sql:
        return
    try:
        connection.exec_driver_sql(f"SET TRANSACTION ISOLATION LEVEL {isolation_level}")
    except exc.DBAPIError as error:
        if code_of(error) != "25001":
            raise
        raise _LevelIsFixed(
            f"Fusee cannot set the isolation level {isolation_level}, because a listener of the"
            " engine has already run a query in the transaction; use SET in that listener, or"
            " commit there"
        ) from error


async def _run_sync[T](connection: Any, function: Callable[..., T], *args: Any) -> T:
    """Call a function with the synchronous form of a connection."""
    if isinstance(connection, sa.Connection):
        return function(connection, *args)
    result: T = await connection.run_sync(function, *args)
    return result


class _Driver(Driver):
    connection_errors = (exc.OperationalError, exc.InterfaceError, exc.TimeoutError)

    def __init__(self, engine: Any, sessions: Callable[..., Any] | None, *, joins: bool) -> None:
        self.is_async = isinstance(getattr(engine, "sync_engine", None), sa.Engine)
        if not (self.is_async or isinstance(engine, sa.Engine)):
            raise TypeError(f"Database takes SQLAlchemy's Engine or AsyncEngine, not {engine!r}")
        self.is_postgresql = check_dialect(engine.dialect.name) == "postgresql"
        if sessions is None and self.is_async:
            from sqlalchemy.ext.asyncio import AsyncSession  # It needs greenlet.

            sessions = AsyncSession
        self._engine = engine
        self.sessions = getattr(sessions, "session_factory", sessions or Session)
        self.registry = StepRegistry.install(sessions) if joins else None
        self.unjoined = sessions if _is_scoped(sessions) and not joins else None
        schemas: Any = engine.get_execution_options().get("schema_translate_map")
        schema: str | None = schemas.get(None) if schemas else None
        self.schema = schema
        self.tables = _Tables(engine.dialect, schema) if schema and self.is_postgresql else None
        self._thread = threading.current_thread()
        self._is_level_fixed = False
        self._turns: tuple[asyncio.AbstractEventLoop, asyncio.Semaphore] | None = None
        watch_engine(target := getattr(engine, "sync_engine", engine))
        if not self.is_postgresql:
            ensure_listener(target, "savepoint", _begin_before_savepoint)
        elif not isinstance((dialect := engine.dialect).do_ping, WatchedPing):
            dialect.do_ping = WatchedPing(dialect.do_ping, dialect.get_driver_connection)

    def bind_in(self, session: Any) -> Any:
        """Return the engine or connection through which a session writes to this database.

        The session's own choice stands unless another has this URL: a database can have several.
        """
        mapped: Any = getattr(session, "binds", None) or getattr(session, "_Session__binds", {})
        same = [one for one in mapped.values() if one.engine.url == self._engine.url]
        try:
            chosen = session.get_bind(None, clause=_INSERT_ROW)
        except exc.UnboundExecutionError:
            if not same:
                raise
            return same[0]
        return same[0] if same and chosen.engine.url != self._engine.url else chosen

    @asynccontextmanager
    async def begin_for_relay(self, *, durable: bool = False) -> AsyncGenerator[Connection]:
        """Use the application's isolation level if a listener leaves no choice (DB-27)."""
        async with AsyncExitStack() as stack:
            begin = self.begin if self._is_level_fixed else super().begin_for_relay
            try:
                connection = await stack.enter_async_context(begin(durable=durable))
            except _LevelIsFixed as error:
                self._is_level_fixed = True
                LOGGER.diagnose(
                    "relay-isolation-level", "the relay may cause serialization failures: %s", error
                )
                connection = await stack.enter_async_context(self.begin(durable=durable))
            yield connection

    def _turn_of_step(self) -> AbstractAsyncContextManager[None]:
        """Keep a burst of async steps out of the pool's queue, where requests wait too (DB-28)."""
        pool = self._engine.pool
        overflow: int = getattr(pool, "_max_overflow", -1)
        if not (self.is_async and isinstance(pool, sa.QueuePool)) or overflow < 0:
            return nullcontext()
        loop, turns = asyncio.get_running_loop(), self._turns
        if turns is None or turns[0] is not loop:
            turns = self._turns = loop, asyncio.Semaphore(pool.size() + overflow)
        return turns[1]

    def _check_pool(self) -> None:
        """Refuse a pool that cannot isolate transactions. In the simulator, none overlap."""
        pool = self._engine.pool
        is_alone = not self.is_async and threading.current_thread() is self._thread
        if isinstance(pool, sa.StaticPool | sa.SingletonThreadPool) and not is_alone:
            raise ConfigError(
                "each transaction of a step or a relay needs a connection of its own to the same"
                f" database, which a {type(pool).__name__} does not give; use the default pool,"
                " and for SQLite a file instead of memory"
            )

    @asynccontextmanager
    async def _begin(
        self, watch: Watch, isolation_level: str | None, flushes_sqlite: bool
    ) -> AsyncGenerator[Connection]:
        self._check_pool()
        with watch.connecting():
            connection = await _result(self._engine.connect())
        own: Any = getattr(connection, "sync_connection", connection)
        failure: BaseException | None = None
        synchronous, may_be_open = SQLITE_DURABLE, True
        try:
            watch.expect("a statement")
            watch.attach(own.connection.driver_connection)
            if flushes_sqlite:
                synchronous = await _run_sync(connection, _set_synchronous, SQLITE_DURABLE)
            try:
                await _run_sync(connection, _begin_at, isolation_level)
                yield _Connection(connection, self)
            except BaseException as error:
                failure = error
                # After `_LevelIsFixed`, only a new connection gets a `connect` listener's settings.
                if not (watch.is_broken or isinstance(error, GeneratorExit | _LevelIsFixed)):
                    await _result(connection.rollback())
                    may_be_open = False
                raise
            # If this fails, SQLite's transaction may stay open, and the pool would not end it.
            await _result(connection.commit())
            may_be_open = False
        finally:
            watch.detach()
            try:
                if may_be_open or must_discard(watch, failure):
                    await _result(connection.invalidate())
                elif synchronous != SQLITE_DURABLE and not own.invalidated:
                    await _run_sync(connection, _set_synchronous, synchronous)
            finally:
                await _result(connection.close())


_statement = functools.lru_cache(maxsize=64)(sa.text)
_TABLE = re.compile(r"\b((?:FROM|INTO|JOIN|UPDATE)\s+)(fusee_\w+)")
_FIND_TABLES = """
    SELECT to_regclass('fusee_results') IS NOT NULL, EXISTS (
        SELECT 1 FROM pg_tables WHERE schemaname = :schema AND tablename = 'fusee_results'
    )"""


class _Tables:
    """Finds Fusee's tables under a `schema_translate_map`, which SQLAlchemy ignores for text.

    If the search path has the tables too, earlier releases have used those. They stay in use,
    unless the mapped ones have rows (DB-16).
    """

    def __init__(self, dialect: sa.Dialect, schema: str) -> None:
        self._schema, self._quoted = schema, dialect.identifier_preparer.quote_schema(schema)
        self._is_mapped: bool | None = None

    async def qualified(self, sql: str, connection: Any) -> str:
        """Return a statement with the schema of the tables, if they need one."""
        if self._is_mapped is None and _TABLE.search(sql):
            self._is_mapped = await self._find(connection)
        return self._mapped(sql) if self._is_mapped else sql

    def _mapped(self, sql: str) -> str:
        return _TABLE.sub(lambda found: f"{found[1]}{self._quoted}.{found[2]}", sql)

    async def _find(self, connection: Any) -> bool | None:
        found = connection.execute(sa.text(_FIND_TABLES), {"schema": self._schema})
        is_on_path, is_in_schema = (await _result(found)).one()
        if not (is_on_path and is_in_schema):
            return is_in_schema if is_on_path or is_in_schema else None
        sql = "SELECT EXISTS (SELECT 1 FROM fusee_results) OR EXISTS (SELECT 1 FROM fusee_outbox)"
        return bool(await _result(connection.scalar(sa.text(self._mapped(sql)))))


class _Connection(Connection):
    how_to_create_tables = (
        "add fusee.integrations.sqlalchemy.metadata to Alembic's target_metadata, or call its"
        " create_all"
    )

    def __init__(self, connection: Any, driver: _Driver) -> None:
        self._connection = connection
        self._driver = driver

    async def _execute(self, sql: str, values: dict[str, object]) -> Result:
        if self._driver.tables is not None:
            sql = await self._driver.tables.qualified(sql, self._connection)
        result = await _result(self._connection.execute(_statement(sql), values))
        return Result(result.all(), 0) if result.returns_rows else Result((), result.rowcount)

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        # The session's own commits and rollbacks only concern a savepoint.
        connection, sessions = self._connection, self._driver.sessions
        registry, unjoined = self._driver.registry, self._driver.unjoined
        session = sessions(
            bind=connection, join_transaction_mode="create_savepoint", expire_on_commit=False
        )
        own = getattr(connection, "sync_connection", connection)
        step = StepSessions(session, own, has_scoped=registry is not None)
        if not self._driver.is_postgresql:
            listen(own, "before_cursor_execute", self._refuse_if_interrupted)
        create = functools.partial(sessions, bind=connection.engine)
        try:
            with (
                step.running(function.__qualname__),
                nullcontext() if registry is None else registry.providing(step, create),
            ):
                check = None if unjoined is None else UncommittedCheck(unjoined, step)
                value = await _result(function(session, *args, **kwargs))
                if step.end_function():
                    await _result(session.commit())
                if registry is not None:
                    await _run_sync(connection, step.commit_scoped)
                if check is not None:
                    await _run_sync(connection, check.finish, function)
        finally:
            try:
                if registry is not None:
                    await _run_sync(connection, step.close_scoped)
            finally:
                await _result(session.close())
        return value

    def _refuse_if_interrupted(self, *_: object) -> None:
        self.refuse_if_interrupted()
