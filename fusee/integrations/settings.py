"""The settings under which Fusee's own statements run.

On PostgreSQL, each lasts only until the end of its transaction, because a pooler such as PgBouncer
may give the next transaction another session (DB-16).
"""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from typing import Any, NamedTuple, Protocol

LOCK_WAIT_S_MAX = 5
"""This is shorter than the watchdog's limit, so a server that only waits for a lock answers."""
CLIENT_CHECK_MS = 250
"""How often PostgreSQL checks during a statement whether its client is still there."""
SQLITE_DURABLE = 3
"""`EXTRA`. With `FULL`, a power cut can undo a commit unless the database is in WAL mode."""

_SCOPE = "current_setting('search_path'), current_setting('role')"
_SET_SCOPE = "SELECT set_config('search_path', :search_path, true), set_config('role', :role, true)"
_CHECK_CLIENT = """
    CASE WHEN current_setting('client_connection_check_interval', true) IS NOT NULL
        AND strpos(version(), 'linux') > 0
    THEN set_config('client_connection_check_interval', '{}', true) END"""
"""PostgreSQL has this setting from version 14 on. It may also accept it on macOS, illumos and BSD,
but a refusal would fail every transaction, so Fusee sets it only on the system that it tests."""
_DURABLE = """
    CASE WHEN current_setting('synchronous_commit') = 'off'
    THEN set_config('synchronous_commit', 'on', true) END"""
_PREPARE = f"""
    SELECT current_setting('transaction_read_only'), current_setting('lock_timeout'), {_SCOPE},
    set_config('lock_timeout', '{LOCK_WAIT_S_MAX}s', true),
    {_CHECK_CLIENT.format(CLIENT_CHECK_MS)}"""
_BEFORE_COMMIT = f"SELECT {_SCOPE}, {_DURABLE}, {_CHECK_CLIENT.format(0)}"
"""The function may have turned durability off. A slow commit goes on without its client."""


class ReadOnlyServer(Exception):
    """The connection reaches a standby, or a primary that has been demoted."""

    sqlstate = "25006"


class Executor(Protocol):
    """A `Connection`, as far as this module uses it."""

    async def execute(self, sql: str, /, **values: object) -> Any:
        """Execute a statement."""
        ...


class Scope(NamedTuple):
    """The settings that decide which tables a statement finds, and what it may do to them."""

    search_path: str
    role: str


class Settings(NamedTuple):
    """The application's settings at the beginning of a transaction on PostgreSQL."""

    lock_timeout: str
    scope: Scope


async def prepare(connection: Executor, *, durable: bool) -> Settings:
    """Begin a transaction on PostgreSQL. Raises `ReadOnlyServer`."""
    (row,) = (await connection.execute(f"{_PREPARE}, {_DURABLE}" if durable else _PREPARE)).rows
    if row[0] == "on":  # Its reads would succeed for ever, and might never show a new row.
        raise ReadOnlyServer("the connection is read-only, as on a standby")
    return Settings(row[1], Scope(row[2], row[3]))


@asynccontextmanager
async def own_scope(
    connection: Executor, settings: Settings | None, *, is_last: bool = False
) -> AsyncGenerator[None]:
    """Undo a step's `SET search_path` and `SET ROLE` during the block.

    They apply again afterwards, because deferred triggers need them at the commit. With `is_last`,
    that commit follows.
    """
    if settings is None:
        yield
        return
    (row,) = (await connection.execute(_BEFORE_COMMIT if is_last else f"SELECT {_SCOPE}")).rows
    if (of_step := Scope(row[0], row[1])) == settings.scope:
        yield
        return
    await connection.execute(_SET_SCOPE, **settings.scope._asdict())
    try:
        yield
    except Exception:
        with suppress(Exception):  # The step may catch the error, and go on.
            await connection.execute(_SET_SCOPE, **of_step._asdict())
        raise
    await connection.execute(_SET_SCOPE, **of_step._asdict())


def set_synchronous(connection: Any, level: int, *, in_transaction: bool) -> int:
    """Set how SQLite flushes the commits of a DB-API connection, and return the former level.

    SQLite refuses that inside a transaction, but with `autocommit=False` the driver always has an
    empty one open.
    """
    cursor = connection.cursor()
    try:
        cursor.execute("PRAGMA synchronous")
        ((former,),) = cursor.fetchall()
        if former != level:
            change = f"PRAGMA synchronous = {level:d}"
            for statement in ("COMMIT", change, "BEGIN") if in_transaction else (change,):
                cursor.execute(statement)
    finally:
        cursor.close()
    return int(former)
