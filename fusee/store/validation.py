"""Validate a database against the log when it is opened, and rebuild it if necessary (RS-6).

A database is derived from the log. It must belong to the same group, have a schema that this build
reads, and end with a batch of that log. Any other database is set aside and rebuilt, if the log
still has its first batch. Otherwise opening is refused, because runs would be missing.

The last condition can be checked only after the log has been read. The caller then calls `doubt`,
and if that returns a reason, opens the database again with it.
"""

import sqlite3

import msgspec

from fusee.base.advice import RESTORE_OR_REPLACE
from fusee.base.errors import DirectoryRefused
from fusee.base.logging import logger
from fusee.engine.projection.fold import StoreState, checksum_of, digest_of
from fusee.migration.run_store import add_columns, add_tables
from fusee.store import derived
from fusee.store.database import Database
from fusee.store.location import DatabaseLocation, MemoryLocation
from fusee.store.schema import (
    APPLICATION_ID,
    GONE_END,
    GONE_REQUESTS,
    ITEM_TABLES,
    SCHEMA_VERSION,
    TABLES,
)
from fusee.store.sqlite_version import check_schema_error

LOGGER = logger("fusee")
FOUND_DAMAGED = "it was found damaged"
_decode_state = msgspec.msgpack.Decoder(StoreState).decode


class StoreRejected(DirectoryRefused):
    """A database is missing or invalid, and cannot be rebuilt here.

    `reason` is the cause without the advice. `is_unwritten` is true if the database's only fault is
    that it has no batch yet.
    """

    def __init__(self, message: str, reason: str = "", *, is_unwritten: bool = False) -> None:
        super().__init__(message)
        self.reason = reason
        self.is_unwritten = is_unwritten


class _InvalidDatabase(Exception):
    """The database is invalid. The message is the reason."""

    def __init__(self, reason: str, *, is_unwritten: bool = False) -> None:
        super().__init__(reason)
        self.is_unwritten = is_unwritten


def open_database(
    place: DatabaseLocation, group_id: bytes, *, base_op: int, doubt: str = ""
) -> Database:
    """Open or create the store of a log that starts after batch `base_op`.

    The caller applies the log after `state.applied_op`. A non-empty `doubt` is a known reason to
    reject the existing database. Raises `StoreRejected` if the store is missing or invalid and the
    log cannot rebuild it, and `DirectoryRefused` if the file cannot be opened now.
    """
    try:
        database = _open(place, group_id, base_op, doubt)
    except (sqlite3.OperationalError, OSError) as error:
        raise unavailable_error(place, error) from error
    if isinstance(place, MemoryLocation):  # It has no writes to save, and no thread of its own.
        database.compressor = None
    return database


def unavailable_error(place: DatabaseLocation, error: BaseException) -> DirectoryRefused:
    """Return the error for a database that may be intact, but whose disk is full or failing."""
    return DirectoryRefused(
        f"{place.name} cannot be opened: {error}. Check the disk, its free space, and this"
        " process's permissions and open-file limit, then try again"
    )


def _open(place: DatabaseLocation, group_id: bytes, base_op: int, doubt: str) -> Database:
    if place.is_marked_damaged and base_op == 0:  # Otherwise a damaged store is better than none.
        doubt = doubt or FOUND_DAMAGED
    is_unwritten = False
    if not place.is_empty and not doubt:
        try:
            return _open_as_it_is(place, group_id, base_op)
        except _InvalidDatabase as error:
            doubt, is_unwritten = str(error), error.is_unwritten
        except sqlite3.DatabaseError as error:
            check_schema_error(place.name, error)
            if isinstance(error, sqlite3.OperationalError) and not _lacks_tables(error):
                raise
            doubt = str(error)
    if base_op > 0:
        reason = doubt or "it is missing"
        raise StoreRejected(
            f"{place.name} cannot be used: {reason}. The log starts after batch {base_op}, so the"
            f" file cannot be rebuilt. {RESTORE_OR_REPLACE}",
            reason,
            is_unwritten=is_unwritten,
        )
    if not place.is_empty:
        LOGGER.diagnose(
            "store-rebuilt", "%s is set aside and rebuilt from the log: %s", place.name, doubt
        )
        place.set_aside()
    return create_database(place.connect(), StoreState(group_id))


def doubt(state: StoreState, hash_found: bytes | None) -> str:
    """Return why a store does not match the log, or an empty string if it does.

    `hash_found` is the log's hash of the store's last batch, or None if the log lacks that batch.
    """
    if state.applied_op == 0 or state.applied_hash == hash_found:
        return ""
    return f"it ends with a batch {state.applied_op} that the log does not have"


def _lacks_tables(error: sqlite3.Error) -> bool:
    return error.sqlite_errorcode == sqlite3.SQLITE_ERROR


def _open_as_it_is(place: DatabaseLocation, group_id: bytes, base_op: int) -> Database:
    try:
        # Do this even without a damage marker: a close reports no failure, and a kill may come
        # before the marker is written.
        place.renew_wal()
    except OSError:
        if place.is_marked_damaged:
            raise  # An unmarked store must still open on a full disk.
    _check_file(place)
    connection = place.connect()
    try:
        state = _check(connection, group_id, base_op)
        add_tables(connection, "streams", ITEM_TABLES)
        add_columns(connection, "gone", (GONE_END, GONE_REQUESTS))
        if not derived.is_current(connection, state.applied_op):
            _index_again(place, connection, state, base_op)
        return Database(connection, state, _file_op(connection))
    except BaseException:
        connection.close()
        raise


def _index_again(
    place: DatabaseLocation, connection: sqlite3.Connection, state: StoreState, base_op: int
) -> None:
    """Rebuild the derived tables if another release wrote them (RS-34), or they are wrong."""

    def on_damage() -> None:
        if base_op == 0:
            raise _InvalidDatabase(FOUND_DAMAGED)
        place.mark_damaged()

    LOGGER.info(
        "%s was written by another release or has wrong counts, so its runs are indexed again",
        place.name,
    )
    derived.rebuild(connection, state.applied_op, on_damage)


def _check_file(place: DatabaseLocation) -> None:
    """Refuse a file that is older than the WAL beside it (RS-19)."""
    alone_op = file_op = 0
    try:
        for number, connection in enumerate(place.peek()):
            if number == 0:
                alone_op = read_state(connection).applied_op
            else:
                file_op = _file_op(connection)
    # An error about a half-copied schema may quote bytes that are no text.
    except (_InvalidDatabase, sqlite3.Error, UnicodeDecodeError) as error:
        # Refuse now, because the close of a writing connection would copy the WAL unchecked.
        check_schema_error(place.name, error)
        return  # Power was lost while the WAL was copied into the file; the WAL has everything.
    if alone_op < file_op:
        raise _InvalidDatabase(
            f"it is older than its -wal file: it ends with batch {alone_op}, but batches up to"
            f" {file_op} had been written to it"
        )


def _file_op(connection: sqlite3.Connection) -> int:
    op: int = connection.execute("SELECT file_op FROM state").fetchone()[0]
    return op


def create_database(
    connection: sqlite3.Connection, state: StoreState, *, has_wal: bool = True
) -> Database:
    """Create the tables of a new database. Without a WAL, a crash leaves it unusable."""
    set_journal(connection, "WAL" if has_wal else "OFF")
    connection.execute(f"PRAGMA application_id = {APPLICATION_ID}")
    # Use one transaction, so that a crash cannot leave tables without the version.
    connection.executescript(f"BEGIN; {TABLES} PRAGMA user_version = {SCHEMA_VERSION}; COMMIT")
    derived.rebuild(connection, state.applied_op)
    database = Database(connection, state)
    database.apply((), is_savepoint=True)
    return database


def set_journal(connection: sqlite3.Connection, mode: str) -> None:
    """Set the database's journal mode. Raises `sqlite3.Error`."""
    # SQLite returns the row before it writes, so only fetching to the end reveals a failure.
    connection.execute(f"PRAGMA journal_mode = {mode}").fetchall()


def _check(connection: sqlite3.Connection, group_id: bytes, base_op: int) -> StoreState:
    (application,) = connection.execute("PRAGMA application_id").fetchone()
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    if application != APPLICATION_ID:
        raise _InvalidDatabase("it is not a Fusee run store")
    if version != SCHEMA_VERSION:
        raise _InvalidDatabase(
            f"its schema has version {version}, this build reads {SCHEMA_VERSION}"
        )
    state = read_state(connection)
    if state.group_id != group_id:
        raise _InvalidDatabase(
            f"it belongs to group {state.group_id.hex()}, but the log belongs to group"
            f" {group_id.hex()}"
        )
    if state.applied_op < base_op:
        reason = f"it is older than the log, and ends with batch {state.applied_op}"
        raise _InvalidDatabase(reason, is_unwritten=state.applied_op == 0)
    return state


def read_state(connection: sqlite3.Connection) -> StoreState:
    """Read a database's state row. Raises if it is missing or damaged."""
    found = connection.execute("SELECT value, checksum FROM state").fetchone()
    if found is None:
        raise _InvalidDatabase("its state row is missing")
    try:
        state = _decode_state(found[0])
    except (msgspec.MsgspecError, TypeError) as error:
        raise _InvalidDatabase(f"its state row is damaged ({error})") from None
    if checksum_of(digest_of(state)) != found[1]:
        raise _InvalidDatabase("its state row is damaged")
    return state
