"""Transactional steps and an outbox for Django (docs/reference/database.md).

Add "fusee.integrations.django" to `INSTALLED_APPS`, and run `manage.py migrate`.
"""

import functools
import inspect
import re
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator
from contextlib import ExitStack, asynccontextmanager, suppress
from typing import Any, Unpack, cast, overload

from django.db import DEFAULT_DB_ALIAS, InterfaceError, OperationalError, connections, transaction

from fusee.base.errors import ConfigError
from fusee.integrations.connection import (
    Connection,
    Driver,
    Result,
    check_dialect,
    must_discard,
    run_inline,
)
from fusee.integrations.database import BaseDatabase, StepOptions
from fusee.integrations.django.dropped_connections import skip_check
from fusee.integrations.relay import Relay
from fusee.integrations.settings import SQLITE_DURABLE, set_synchronous
from fusee.integrations.steps import scope_of_step
from fusee.integrations.stray_writes import is_write, report_mistake
from fusee.integrations.watchdog import Watch, WatchedPing
from fusee.io.host.simulated import is_simulated
from fusee.sdk.step import UNWRAP
lazy from fusee.integrations.outbox import OutboxRequest
lazy from fusee.io.encryption.keys import KeySource
lazy from fusee.sdk.interceptors import Interceptor
lazy from fusee.sdk.messages import SignalSender
lazy from fusee.sdk.workflow import Workflow

__all__ = ["Database", "Relay"]


_DECORATOR_CODE = transaction.atomic(lambda: None).__code__
"""The code of each function that a context manager returns when it is used as a decorator."""
_INSIDE_ATOMIC = (
    "is called inside transaction.atomic, so Fusee does not control its commit, and cannot tell"
    " whether a commit that loses its answer has happened. Remove the atomic above @db.step"
)


class Database(BaseDatabase):
    """The application's PostgreSQL or SQLite database, reached through Django.

    It reads no setting, opens no connection and starts no thread until it is used.

    Args:
        using: The database's alias in `DATABASES`.
        key: Encrypts the arguments in the outbox. Pass what `Engine.open` gets.
        outbox: A name for this application's rows, if several applications with engines of their
            own share the tables.
        interceptors: Their method `start` sets the headers of the starts in the outbox.

    Raises:
        ConfigError: The key is invalid.
    """

    def __init__(
        self,
        using: str = DEFAULT_DB_ALIAS,
        *,
        key: KeySource | None = None,
        outbox: str = "default",
        interceptors: Iterable[Interceptor] = (),
    ) -> None:
        super().__init__(_Driver(using), key, outbox, interceptors)
        self._using = using

    @overload
    def step[**P, R](self, function: Callable[P, R], /) -> Callable[P, R]: ...
    @overload
    def step[**P, R](
        self, /, **options: Unpack[StepOptions]
    ) -> Callable[[Callable[P, R]], Callable[P, R]]: ...
    def step(self, function: Any = None, /, **options: Any) -> Any:
        """Make a function a step whose writes to this database take effect exactly once.

        The function runs inside `transaction.atomic`. Connections are renewed as for a request.

        Args:
            function: A plain `def`, when the decorator is used without parentheses.
            **options: `name`, `retry`, `timeout`, `on_cancel`, `heartbeat` and `limit`, as for
                `fusee.step`. `isolation_level` is "READ COMMITTED", "REPEATABLE READ" or
                "SERIALIZABLE"; SQLite is always serializable.
        """
        if function is None:
            self._step(None, options, takes_session=False)  # It checks the options.
            return functools.partial(self.step, **options)
        step = self._step(function, options, takes_session=False)
        setattr(step, UNWRAP, functools.partial(_without_atomic, step, self._using))
        return step

    def start[**P](
        self, workflow: Workflow[P, Any], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> None:
        """Start a run if the current transaction commits.

        Args:
            workflow: The workflow. Options come from `db.options(...)`, as for `Engine.start`.
            workflow_id: The ID of the run.
            *args: The workflow's arguments after `ctx`.
            **kwargs: The workflow's keyword arguments.

        Raises:
            TransactionManagementError: The call is outside `transaction.atomic`.
            PayloadMismatch: The arguments do not match the workflow's signature.
            UnknownQueue: The queue is given by a name that neither this process nor the engine has.
            ConfigError: The database lacks Fusee's tables.
        """
        self._add(self._start_request(workflow, workflow_id, args, kwargs))

    def signal[T](
        self,
        workflow_id: str,
        signal: SignalSender[T] | str,
        value: T | None = None,
        /,
        *,
        signal_id: str | None = None,
    ) -> None:
        """Signal a run if the current transaction commits.

        Args:
            workflow_id: The ID whose newest run gets the signal.
            signal: The signal's definition, or its name.
            value: The signal's value.
            signal_id: The run receives only the first signal with this ID.

        Raises:
            TransactionManagementError: The call is outside `transaction.atomic`.
            EncodeError: The value does not have the signal's type.
            ConfigError: The database lacks Fusee's tables.
        """
        self._add(self._signal_request(workflow_id, signal, value, signal_id))

    def _add(self, request: OutboxRequest) -> None:
        if transaction.get_autocommit(self._using):
            raise transaction.TransactionManagementError(
                "db.start and db.signal commit with your other writes, so call them inside"
                f" transaction.atomic(using={self._using!r})"
            )
        run_inline(self._write_to_outbox(request))

    async def _write_to_outbox(self, request: OutboxRequest) -> None:
        connection = _Connection(self._using)
        async with scope_of_step(self._outbox.driver, connection):
            await self._outbox.add(connection, request)


class _Driver(Driver):
    connection_errors = (OperationalError, InterfaceError)

    def __init__(self, using: str) -> None:
        self._using = using

    @property
    def is_postgresql(self) -> bool:  # type: ignore[override]
        return check_dialect(connections[self._using].vendor) == "postgresql"

    def is_inside_transaction(self) -> bool:
        return connections[self._using].in_atomic_block and not is_simulated()

    def when_committed(self, callback: Callable[[], None]) -> None:
        if not self.is_inside_transaction():
            callback()
            return
        transaction.on_commit(callback, self._using)
        callbacks = connections[self._using].run_on_commit
        callbacks.insert(0, callbacks.pop())  # The application's callbacks may hang.

    @asynccontextmanager
    async def _begin(
        self, watch: Watch, isolation_level: str | None, flushes_sqlite: bool
    ) -> AsyncGenerator[Connection]:
        wrapper: Any = connections[self._using]
        if not wrapper.settings_dict["AUTOCOMMIT"]:
            raise ConfigError("Fusee needs AUTOCOMMIT, because `atomic` does not commit without it")
        atomic: Any = transaction.atomic(self._using)
        atomic._from_testcase = True  # Django then allows `atomic(durable=True)` inside it.
        if wrapper.in_atomic_block:  # As under the simulator in a `TestCase`.
            if isolation_level is not None and not is_simulated():
                raise ConfigError(
                    "the step cannot set its isolation_level, because it is called inside"
                    " transaction.atomic; remove the atomic above @db.step"
                )
            with atomic:
                yield _Connection(self._using, is_nested=True)
            return
        failure: BaseException | None = None
        synchronous = SQLITE_DURABLE
        try:
            _renew(wrapper, watch)
            if flushes_sqlite:
                synchronous = _set_synchronous(wrapper, SQLITE_DURABLE)
            with atomic:
                connection = _Connection(self._using)
                if isolation_level is not None:
                    await connection.execute(f"SET TRANSACTION ISOLATION LEVEL {isolation_level}")
                yield connection
        except BaseException as error:
            failure = error
            raise
        finally:
            watch.detach()
            if must_discard(watch, failure):
                _discard(wrapper)
            elif synchronous != SQLITE_DURABLE and wrapper.connection is not None:
                _set_synchronous(wrapper, synchronous)
            wrapper.close_if_unusable_or_obsolete()


def _without_atomic(step: Callable[..., Any], using: str, function: Any) -> Any:
    """Leave out a `@transaction.atomic` directly above a step, which is atomic anyway (DB-29)."""
    if isinstance(function, functools.partial):
        bound = cast("functools.partial[Any]", function)
        inner = _without_atomic(step, using, bound.func)
        is_same = inner is bound.func
        return bound if is_same else functools.partial(inner, *bound.args, **bound.keywords)
    if not inspect.isfunction(function) or function.__code__ is not _DECORATOR_CODE:
        return function
    atomic = inspect.getclosurevars(function).nonlocals.get("self")
    is_own = type(atomic) is transaction.Atomic and (atomic.using or DEFAULT_DB_ALIAS) == using
    return step if is_own and vars(function)["__wrapped__"] is step else function


def _renew(wrapper: Any, watch: Watch) -> None:
    """Replace the thread's connection as Django does before a request, and watch the result."""
    skip_check(wrapper)  # A transactional step repeats its transaction on a new connection.
    if wrapper.connection is not None:
        watch.attach(wrapper.connection)
        wrapper.close_if_unusable_or_obsolete()
        wrapper.close_if_health_check_failed()
        watch.detach()
    pool = getattr(wrapper, "pool", None)
    if (check := getattr(pool, "_check", None)) is not None and not isinstance(check, WatchedPing):
        wrapper.pool._check = WatchedPing(check)  # psycopg's pool, with `CONN_HEALTH_CHECKS`.
    with watch.connecting():
        wrapper.ensure_connection()
    watch.expect("a statement")
    watch.attach(wrapper.connection)


def _close_old_connections() -> None:
    """Treat every alias as Django does around a request, because a router may choose any."""
    for wrapper in connections.all(initialized_only=True):
        if not wrapper.in_atomic_block:
            with suppress(Exception):
                wrapper.close_if_unusable_or_obsolete()


def _discard(wrapper: Any) -> None:
    with suppress(Exception):
        if wrapper.vendor == "postgresql":
            wrapper.connection.close()  # A pool would keep a connection that is still open.
    wrapper.close()


def _set_synchronous(wrapper: Any, level: int) -> int:
    with wrapper.wrap_database_errors:
        return set_synchronous(wrapper.connection, level, in_transaction=False)


class _Connection(Connection):
    how_to_create_tables = (
        "add 'fusee.integrations.django' to INSTALLED_APPS, and run `manage.py migrate`"
    )

    def __init__(self, using: str, *, is_nested: bool = False) -> None:
        self._using = using
        self._is_nested = is_nested

    def keep_open(self) -> None:
        wrapper: Any = connections[self._using]
        if wrapper.vendor == "postgresql" and not (wrapper.pool or self._is_nested):
            wrapper.close_at = None  # It is closed when its thread ends.

    async def _execute(self, sql: str, values: dict[str, Any]) -> Result:
        with connections[self._using].cursor() as cursor:
            cursor.execute(re.sub(r":(\w+)", r"%(\1)s", sql), values or None)
            return Result(cursor.fetchall() if cursor.description else (), cursor.rowcount)

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if self._is_nested and not is_simulated():
            report_mistake(function.__qualname__, _INSIDE_ATOMIC)
        wrapper = connections[self._using]
        _close_old_connections()
        with ExitStack() as stack:
            stack.callback(_close_old_connections)
            # A task's usual `close_old_connections()` would close a connection inside `atomic`.
            vars(wrapper)["close_if_unusable_or_obsolete"] = lambda: None
            stack.callback(delattr, wrapper, "close_if_unusable_or_obsolete")
            for alias in connections:
                with suppress(Exception):  # An alias that is never used may lack its driver.
                    hooks = connections[alias].execute_wrappers
                    hook = functools.partial(self._check_statement, function.__qualname__, alias)
                    hooks.insert(0, hook)  # `execute_wrapper` removes the last, whoever added it.
                    stack.callback(hooks.remove, hook)
            value = function(*args, **kwargs)
        if wrapper.run_on_commit and not self._is_nested:
            # Django would drop them if the commit lost its answer.
            self.after_commit = functools.partial(self._call_back, wrapper.run_on_commit)
            wrapper.run_on_commit = []
        return value

    def _check_statement(self, name: str, alias: str, execute: Any, sql: Any, *rest: Any) -> Any:
        """Warn of a write that is outside the step's transaction (DB-17)."""
        if alias == self._using:
            self.refuse_if_interrupted()
        elif is_write(sql):
            report_mistake(
                name,
                f"writes through the alias '{alias}', but its transaction is on '{self._using}'."
                " That write is not rolled back with the step, and may happen more than once. If a"
                " router chooses the alias, give it to Database(using=...)",
            )
        return execute(sql, *rest)

    def _call_back(self, callbacks: list[Any]) -> Iterator[Exception]:
        """Call the `on_commit` callbacks. As in Django, one that is not robust ends the rest."""
        for _, callback, is_robust in callbacks:
            try:
                callback()
            except Exception as error:
                yield error
                if not is_robust:
                    break
        _close_old_connections()
