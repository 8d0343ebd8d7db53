"""What the integrations need of a database library, and how they read its errors.

The logic is written once, as coroutines. Those of a synchronous library never suspend, so
`run_inline` executes them without an event loop.
"""

from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from typing import Any, NamedTuple, cast

from fusee.base.errors import ConfigError, DecodeError, StepCancelled
from fusee.base.limits import ERROR_CHAIN_MAX
from fusee.integrations.settings import Settings, prepare
from fusee.integrations.watchdog import Watch, watching
from fusee.record.encryption.cipher import BadCiphertext, Cipher, decrypt

SUMMARY_CHARS_MAX = 500
_TRANSIENT_CODES = (
    "08",  # the connection has failed
    "25006",  # the server is a standby, as during a failover
    "25P03",  # the server has ended a session that was idle in its transaction
    "25P04",  # or one whose transaction took too long
    "40001",  # a serialization failure
    "40P01",  # a deadlock
    "53300",  # too many connections
    "57P0",  # the server shuts down or starts, or has ended the session
    "SQLITE_BUSY",
    "SQLITE_LOCKED",
)
"""Prefixes of PostgreSQL's SQLSTATE codes and of SQLite's error names."""
_SESSION_CODES = ("25006", "42501", "42P01")
"""A read-only server, a missing privilege and a missing table. A new connection may reach the new
primary, and has no role or search path that an earlier user has left behind."""
_CLEAR = b"\0"
"""The first byte of a stored value that is not encrypted. No ciphertext begins with it."""


class NoAnswer(Exception):
    """The watchdog has given up a connection. The database may have executed the statement."""

    sqlstate = "08006"


class Result(NamedTuple):
    """The rows that a statement has returned, and the number of rows that it has changed."""

    rows: Sequence[Sequence[Any]]
    changed: int


class Connection:
    """A connection inside a transaction. Each library has a subclass."""

    how_to_create_tables: str
    watch: Watch | None = None
    """Set if the transaction is Fusee's own, and not the application's."""
    settings: Settings | None = None
    """Set if it is Fusee's own, and on PostgreSQL."""
    after_commit: Callable[[], Iterator[Exception]] | None = None
    """Set by `call`. It calls what the function has left for after the commit, and yields the
    errors."""

    async def execute(self, sql: str, /, **values: object) -> Result:
        """Execute a statement on Fusee's tables. Its parameters are written as `:name`."""
        if self.watch is not None:
            self.watch.expect("a statement")
        try:
            return await self._execute(sql, values)
        except Exception as error:
            if code_of(error) == "42P01" or "no such table: fusee_" in str(error):
                text = "the database lacks the tables fusee_results and fusee_outbox"
                raise ConfigError(f"{text}; {self.how_to_create_tables}") from error
            raise
        finally:
            if self.watch is not None:
                self.watch.expect("")

    def keep_open(self) -> None:
        """Keep this connection for the thread's next transaction, if no pool does."""

    async def _execute(self, sql: str, values: dict[str, object]) -> Result:
        raise NotImplementedError

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call the function of a step in this transaction, and send all of its changes."""
        raise NotImplementedError

    def refuse_if_interrupted(self) -> None:
        """Raise before a statement of a function that has been asked to stop.

        An interrupted write ends SQLite's transaction, so a later one might commit by itself.
        """
        if self.watch is not None and self.watch.is_interrupted:
            raise StepCancelled("the step was asked to stop, and its transaction has ended")


class Driver:
    """Connects to one database. Each library has a subclass."""

    is_postgresql: bool
    schema: str | None = None
    """The schema to which the library maps Fusee's tables."""
    is_async = False
    """If not, the coroutines of this driver and its connections block, and never suspend."""
    connection_errors: tuple[type[Exception], ...] = ()
    """The library's errors that mean a lost connection if they have no code."""
    is_known_to_roll_back = False
    """Whether it is known that the connections are not in autocommit mode."""

    @asynccontextmanager
    async def begin(
        self,
        *,
        durable: bool = False,
        isolation_level: str | None = None,
        watch: Watch | None = None,
        is_step: bool = False,
    ) -> AsyncGenerator[Connection]:
        """Return a transaction, which commits at the end of its block unless that raises.

        A connection that is read-only or stops answering is discarded, so the next transaction
        gets another one (DB-14).

        Args:
            durable: The commit waits for the disk, whatever the application has configured. If
                the transaction has changed a row, all that it has read is then durable too (DB-12).
            isolation_level: The level in PostgreSQL's words. SQLite is always serializable.
            watch: Sets how long an answer may take, and lets another thread end the transaction.
            is_step: The transaction first waits for its turn among the steps (DB-28).

        Raises:
            NoAnswer: The database has not answered in time.
        """
        watch, is_postgresql = watch or Watch(), self.is_postgresql
        try:
            with watching(watch) if is_postgresql else nullcontext():
                level = isolation_level if is_postgresql else None
                async with (
                    self._turn_of_step() if is_step else nullcontext(),
                    self._begin(watch, level, durable and not is_postgresql) as connection,
                ):
                    connection.watch = watch
                    try:
                        if is_postgresql:
                            connection.settings = await prepare(connection, durable=durable)
                        yield connection
                    except BaseException:
                        watch.expect("the rollback")
                        raise
                    watch.expect("the commit")
        except Exception as error:
            if not watch.unanswered:
                raise
            text = f"the database has not answered {watch.unanswered} for {watch.silence_s:g} s"
            raise NoAnswer(text) from error

    def begin_for_relay(self, *, durable: bool = False) -> AbstractAsyncContextManager[Connection]:
        """Return a transaction that causes and suffers no serialization failure (DB-27)."""
        return self.begin(durable=durable, isolation_level="READ COMMITTED")

    def is_inside_transaction(self) -> bool:
        """Return whether the caller has a transaction open, so that `begin` makes a savepoint."""
        return False

    def when_committed(self, callback: Callable[[], None]) -> None:
        """Call back now, or directly after the commit if the caller has a transaction open."""
        callback()

    def _turn_of_step(self) -> AbstractAsyncContextManager[None]:
        """Return what a step holds while it asks for a connection and uses it."""
        return nullcontext()

    def _begin(
        self, watch: Watch, isolation_level: str | None, flushes_sqlite: bool
    ) -> AbstractAsyncContextManager[Connection]:
        """Return the library's transaction. Attach its connection to `watch`, and discard that
        afterwards if `must_discard` says so."""
        raise NotImplementedError


def check_dialect(name: str) -> str:
    """Return the name of a kind of database. Raises `ConfigError` unless it is supported."""
    if name not in ("postgresql", "sqlite"):
        raise ConfigError(f"Fusee supports PostgreSQL and SQLite, but this database is {name}")
    return name


def run_inline[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Execute a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        return cast("T", done.value)
    raise AssertionError("a synchronous database call has suspended")


def is_transient(error: BaseException, connection_errors: tuple[type[Exception], ...]) -> bool:
    """Return whether a new transaction may succeed. `connection_errors` count without a code."""
    code = code_of(error)
    if code is not None:
        return code.startswith(_TRANSIENT_CODES)
    return is_from_database(error, connection_errors)


def is_from_database(error: BaseException, connection_errors: tuple[type[Exception], ...]) -> bool:
    """Return whether the database or the way to it has failed, rather than Python code.

    This includes timeouts and missing privileges, but not the `ConfigError` for missing tables.
    """
    return not isinstance(error, ConfigError) and (
        code_of(error) is not None
        or any(
            isinstance(cause, connection_errors) or getattr(cause, "connection_invalidated", False)
            for cause in _causes(error)
        )
    )


def must_discard(watch: Watch, error: BaseException | None) -> bool:
    """Return whether the connection of a transaction that has ended must not be used again."""
    return watch.is_broken or (error is not None and code_of(error) in _SESSION_CODES)


def code_of(error: BaseException) -> str | None:
    """Return the code that the driver has reported, under the name that this driver uses."""
    for cause in _causes(error):
        codes = [getattr(cause, name, None) for name in ("sqlstate", "pgcode", "sqlite_errorname")]
        for code in (*codes, _fields_of(cause).get("C")):
            if isinstance(code, str):
                return code
    return None


def _fields_of(error: BaseException) -> dict[str, str]:
    """Return the fields of the server's message in an error of pg8000, which has no attributes."""
    is_of_pg8000 = type(error).__module__.startswith("pg8000.")
    fields: Any = error.args[0] if is_of_pg8000 and error.args else None
    return cast("dict[str, str]", fields) if isinstance(fields, dict) else {}


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    for _ in range(ERROR_CHAIN_MAX):
        if error is not None:
            yield error
            error = error.__cause__


def summary_of(error: BaseException) -> str:
    """Describe an error in one line that a text column takes. Later lines may quote values."""
    messages = (_fields_of(cause).get("M") for cause in _causes(error))
    line = (next(filter(None, messages), None) or str(error)).partition("\n")[0][:SUMMARY_CHARS_MAX]
    printable = "".join(one if one.isprintable() else "?" for one in line)
    return f"{type(error).__name__}: {printable}".removesuffix(": ")


def to_stored(data: bytes, cipher: Cipher | None, place: str) -> bytes:
    """Return the value of a column. If it is encrypted, it can be read only at `place` (DB-7)."""
    return _CLEAR + data if cipher is None else cipher.encrypt(data, place.encode())


def is_clear(stored: bytes | memoryview) -> bool:
    """Return whether the value of a column is not encrypted."""
    return bytes(stored[:1]) == _CLEAR


def from_stored(stored: bytes | memoryview, cipher: Cipher | None, place: str) -> bytes:
    """Reverse `to_stored`. Raises `KeyMissing` or `DecodeError`."""
    if is_clear(stored):
        return bytes(stored[1:])
    try:
        return decrypt(cipher, bytes(stored), place.encode())
    except BadCiphertext as error:
        raise DecodeError(f"the row of {place} was changed in the database: {error}") from None
