"""What the integrations need of a database library, and how they read its errors.

The logic is written once, as coroutines. Those of a synchronous library never suspend, so
`run_inline` executes them without an event loop.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, cast

from fusee.base.errors import ConfigError, DecodeError
from fusee.base.limits import ERROR_CHAIN_MAX
from fusee.record.encryption.cipher import BadCiphertext, decrypt

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Iterator, Sequence
    from contextlib import AbstractAsyncContextManager

    from fusee.record.encryption.cipher import Cipher

T = TypeVar("T")

SUMMARY_CHARS_MAX = 500
_TRANSIENT_CODES = (
    "08",  # the connection has failed
    "25006",  # the server is a standby, as during a failover
    "40001",  # a serialization failure
    "40P01",  # a deadlock
    "53300",  # too many connections
    "57P0",  # the server shuts down or starts, or has ended the session
    "SQLITE_BUSY",
    "SQLITE_LOCKED",
)
"""Prefixes of PostgreSQL's SQLSTATE codes and of SQLite's error names."""
_CLEAR = b"\0"
"""The first byte of a stored value that is not encrypted. No ciphertext begins with it."""


class Result(NamedTuple):
    """The rows that a statement has returned, and the number of rows that it has changed."""

    rows: Sequence[Sequence[Any]]
    changed: int


class Connection:
    """A connection inside a transaction. Each library has a subclass."""

    how_to_create_tables: str

    async def execute(self, sql: str, /, **values: object) -> Result:
        """Execute a statement on Fusee's tables. Its parameters are written as `:name`."""
        try:
            return await self._execute(sql, values)
        except Exception as error:
            if _code_of(error) == "42P01" or "no such table: fusee_" in str(error):
                text = "the database lacks the tables fusee_results and fusee_outbox"
                raise ConfigError(f"{text}; {self.how_to_create_tables}") from error
            raise

    async def _execute(self, sql: str, values: dict[str, object]) -> Result:
        raise NotImplementedError

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call the function of a step in this transaction, and send all of its changes."""
        raise NotImplementedError


class Driver:
    """Connects to one database. Each library has a subclass."""

    is_postgresql: bool
    is_async = False
    """If not, the coroutines of this driver and its connections block, and never suspend."""
    connection_errors: tuple[type[Exception], ...] = ()
    """The library's errors that mean a lost connection if they have no code."""
    is_known_to_roll_back = False
    """Whether it is known that the connections are not in autocommit mode."""

    def begin(self) -> AbstractAsyncContextManager[Connection]:
        """Return a transaction, which commits at the end of its block unless that raises."""
        raise NotImplementedError

    async def connect(self) -> Any:
        """Return a new connection of the underlying driver, outside any pool."""
        raise NotImplementedError


def check_dialect(name: str) -> str:
    """Return the name of a kind of database. Raises `ConfigError` unless it is supported."""
    if name not in ("postgresql", "sqlite"):
        raise ConfigError(f"Fusee supports PostgreSQL and SQLite, but this database is {name}")
    return name


def run_inline(coroutine: Coroutine[Any, Any, T]) -> T:
    """Execute a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        return cast("T", done.value)
    raise AssertionError("a synchronous database call has suspended")


def is_transient(error: BaseException, connection_errors: tuple[type[Exception], ...]) -> bool:
    """Return whether a new transaction may succeed. `connection_errors` count without a code."""
    code = _code_of(error)
    if code is not None:
        return code.startswith(_TRANSIENT_CODES)
    return any(
        isinstance(cause, connection_errors) or getattr(cause, "connection_invalidated", False)
        for cause in _causes(error)
    )


def _code_of(error: BaseException) -> str | None:
    """Return the code that the driver has reported, under the name that this driver uses."""
    names = ("sqlstate", "pgcode", "sqlite_errorname")
    codes = (getattr(cause, name, None) for cause in _causes(error) for name in names)
    return next((code for code in codes if isinstance(code, str)), None)


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    for _ in range(ERROR_CHAIN_MAX):
        if error is not None:
            yield error
            error = error.__cause__


def summary_of(error: BaseException) -> str:
    """Describe an error in one line that a text column takes. Later lines may quote values."""
    line = str(error).partition("\n")[0][:SUMMARY_CHARS_MAX]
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
