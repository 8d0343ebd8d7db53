"""Reach the outbox table from a transaction that has changed its `search_path` or its role (DB-26).

Applications do that to keep tenants apart. The writer of a row may never have had a connection of
its own, so it finds the table in PostgreSQL's catalog.
"""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress

lazy from fusee.integrations.connection import Connection, Driver

_NO_ROLE = "none"
_READ_SCOPE = """
    SELECT current_setting('search_path'), current_setting('role'),
    (SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = to_regclass('fusee_outbox'))"""
"""The last column is null if the search path has no such table."""
_FIND_TABLES = """
    SELECT quote_ident(nspname), pg_table_is_visible(pg_class.oid),
    has_table_privilege(session_user, pg_class.oid, 'INSERT')
    FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE relname = 'fusee_outbox'"""
_DEFAULT_PATH = "SELECT reset_val FROM pg_settings WHERE name = 'search_path'"
_SET_SCOPE = "SELECT set_config('search_path', :path, true), set_config('role', :role, true)"


@asynccontextmanager
async def outbox_scope(connection: Connection, driver: Driver) -> AsyncGenerator[None]:
    """Let the statements of a block find Fusee's tables, with the rights of the session's user."""
    if not driver.is_postgresql:
        yield
        return
    ((path, role, is_owner),) = (await connection.execute(_READ_SCOPE)).rows
    is_found = is_owner is not None or driver.schema is not None
    given = needed = {"path": path, "role": role}
    if not (is_found and (role == _NO_ROLE or is_owner)):
        needed = await _needed_scope(connection, driver, path, role)
    if needed == given:
        yield
        return
    await connection.execute(_SET_SCOPE, **needed)
    try:
        yield
    except Exception:
        with suppress(Exception):  # After an error of the database, only a rollback can follow.
            await connection.execute(_SET_SCOPE, **given)
        raise
    await connection.execute(_SET_SCOPE, **given)


async def _needed_scope(
    connection: Connection, driver: Driver, path: str, role: str
) -> dict[str, str]:
    tables = (await connection.execute(_FIND_TABLES)).rows
    visible = [table for table in tables if table[1]]
    if visible:
        path = visible[0][0]  # Another role may find other schemas on the same path.
    elif driver.schema is None:
        ((default,),) = (await connection.execute(_DEFAULT_PATH)).rows
        # With the default path and no role, the only table would be another application's.
        is_changed = default != path or role != _NO_ROLE
        path = tables[0][0] if is_changed and len(tables) == 1 else default
    may_write = any(table[2] for table in visible or tables)
    return {"path": path, "role": _NO_ROLE if may_write else role}
