"""Which database is believed, and what happens instead (RS-6).

A database is a copy of what the log said, so the log judges it. It must be of this group, of a
schema that this build reads, and end with a batch of this log. Any other is set aside and built
anew if the log still has its first batch. Else opening is refused: runs would be missing.

Whether it ends with a batch of the log is known once the log has been read, and what is read goes
to the store: so whoever opens both asks `doubt` then, and begins again with the answer.
"""

from __future__ import annotations

import sqlite3
from typing import TYPE_CHECKING

import msgspec

from fusee.base.errors import DirectoryRefused
from fusee.base.logging import logger
from fusee.engine.projection.fold import StoreState, checksum_of, digest_of
from fusee.store.database import Database
from fusee.store.schema import APPLICATION_ID, SCHEMA_VERSION, TABLES
from fusee.store.sqlite_version import check_schema_error

if TYPE_CHECKING:
    from fusee.store.location import DatabaseLocation

LOGGER = logger("fusee")
CONDEMNED = "it was found damaged"
_decode_state = msgspec.msgpack.Decoder(StoreState).decode


class StoreRejected(DirectoryRefused):
    """A database is missing or not believed, and is not built anew here.

    `reason` says why, without what follows from it. One that `is_unwritten` has no other fault than
    that it has no batch yet.
    """

    def __init__(self, message: str, reason: str = "", *, is_unwritten: bool = False) -> None:
        super().__init__(message)
        self.reason = reason
        self.is_unwritten = is_unwritten


class _Refused(Exception):
    """The database is not believed, for the reason in its text."""

    def __init__(self, reason: str, *, is_unwritten: bool = False) -> None:
        super().__init__(reason)
        self.is_unwritten = is_unwritten


def open_database(
    place: DatabaseLocation, group_id: bytes, *, base_op: int, doubt: str = ""
) -> Database:
    """Open the store of a log that begins behind `base_op`; make it where there is none.

    The log goes on from `state.applied_op`. `doubt` says why the database that is there is not to
    be believed, "" to find out. Raises `StoreRejected` where the log cannot make up for one that
    is missing or not believed, and `DirectoryRefused` where the file cannot be opened now.
    """
    try:
        return _open(place, group_id, base_op, doubt)
    except (sqlite3.OperationalError, OSError) as error:
        raise not_now(place, error) from error


def not_now(place: DatabaseLocation, error: BaseException) -> DirectoryRefused:
    """Return what to say of a database that may be a good one: its disk is full, or has failed."""
    return DirectoryRefused(
        f"{place.name} cannot be opened: {error}. See to the disk, its free space and what"
        " this process may open, then open it again"
    )


def _open(place: DatabaseLocation, group_id: bytes, base_op: int, doubt: str) -> Database:
    if place.is_condemned and base_op == 0:  # Else what is left of it is better than nothing.
        doubt = doubt or CONDEMNED
    is_unwritten = False
    if not place.is_empty and not doubt:
        try:
            return _open_as_it_is(place, group_id, base_op)
        except _Refused as error:
            doubt, is_unwritten = str(error), error.is_unwritten
        except sqlite3.DatabaseError as error:
            check_schema_error(place.name, error)
            if isinstance(error, sqlite3.OperationalError) and not _lacks_tables(error):
                raise
            doubt = str(error)
    if base_op > 0:
        reason = doubt or "it is missing"
        raise StoreRejected(
            f"{place.name} cannot be used: {reason}. The log beside it begins"
            f" behind batch {base_op}, so the file cannot be built anew. Bring it back from a"
            " backup made together with the log; in a group, replace this member instead",
            reason,
            is_unwritten=is_unwritten,
        )
    if not place.is_empty:
        LOGGER.warning("%s is set aside, and built anew from the log: %s", place.name, doubt)
        place.set_aside()
    return create_database(place.connect(), StoreState(group_id))


def doubt(state: StoreState, hash_found: bytes | None) -> str:
    """Say why a store is not of a log that has this hash, or none, for the store's last batch."""
    if state.applied_op == 0 or state.applied_hash == hash_found:
        return ""
    return f"it ends with a batch {state.applied_op} that the log does not have"


def _lacks_tables(error: sqlite3.Error) -> bool:
    return error.sqlite_errorcode == sqlite3.SQLITE_ERROR


def _open_as_it_is(place: DatabaseLocation, group_id: bytes, base_op: int) -> Database:
    try:
        # Not only behind a mark: a close tells of no failure, and a kill may come before one.
        place.renew_wal()
    except OSError:
        if place.is_condemned:
            raise  # Else a full disk would keep an engine from opening.
    _check_file(place)
    connection = place.connect()
    try:
        state = _check(connection, group_id, base_op)
        return Database(connection, state, _file_op(connection))
    except BaseException:
        connection.close()
        raise


def _check_file(place: DatabaseLocation) -> None:
    """Refuse a file that is older than the WAL beside it (RS-19)."""
    alone_op = file_op = 0
    try:
        for number, connection in enumerate(place.peek()):
            if number == 0:
                alone_op = read_state(connection).applied_op
            else:
                file_op = _file_op(connection)
    except (_Refused, sqlite3.Error) as error:
        # Refuse now, because the close of a writing connection would copy the WAL unchecked.
        check_schema_error(place.name, error)
        return  # Power was lost while the WAL was copied into the file: the WAL has it all.
    if alone_op < file_op:
        raise _Refused(
            f"it is older than the -wal beside it: it ends with batch {alone_op}, and what batches"
            f" up to {file_op} said had been written to it"
        )


def _file_op(connection: sqlite3.Connection) -> int:
    op: int = connection.execute("SELECT file_op FROM state").fetchone()[0]
    return op


def create_database(
    connection: sqlite3.Connection, state: StoreState, *, has_wal: bool = True
) -> Database:
    """Make the tables of a new database. Without a WAL a crash leaves one that is of no use."""
    set_journal(connection, "WAL" if has_wal else "OFF")
    connection.execute(f"PRAGMA application_id = {APPLICATION_ID}")
    # In one transaction: a database without its version is one that a crash left half made.
    connection.executescript(f"BEGIN; {TABLES} PRAGMA user_version = {SCHEMA_VERSION}; COMMIT")
    database = Database(connection, state)
    database.apply((), is_savepoint=True)
    return database


def set_journal(connection: sqlite3.Connection, mode: str) -> None:
    """Let a database have another kind of journal. Raises `sqlite3.Error`."""
    # SQLite answers first and writes then: who does not read to the end hears of no failure.
    connection.execute(f"PRAGMA journal_mode = {mode}").fetchall()


def _check(connection: sqlite3.Connection, group_id: bytes, base_op: int) -> StoreState:
    (application,) = connection.execute("PRAGMA application_id").fetchone()
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    if application != APPLICATION_ID:
        raise _Refused("it is no run store of Fusee")
    if version != SCHEMA_VERSION:
        raise _Refused(f"its schema has version {version}, this build reads {SCHEMA_VERSION}")
    state = read_state(connection)
    if state.group_id != group_id:
        raise _Refused(f"it is of group {state.group_id.hex()}, the log of {group_id.hex()}")
    if state.applied_op < base_op:
        reason = f"it is an older one, which ends with batch {state.applied_op}"
        raise _Refused(reason, is_unwritten=state.applied_op == 0)
    return state


def read_state(connection: sqlite3.Connection) -> StoreState:
    """Return where a database of this schema is. Raises if that is damaged."""
    found = connection.execute("SELECT value, checksum FROM state").fetchone()
    if found is None:
        raise _Refused("it does not say where it is")
    try:
        state = _decode_state(found[0])
    except (msgspec.MsgspecError, TypeError) as error:
        raise _Refused(f"what it says of itself is damaged ({error})") from None
    if checksum_of(digest_of(state)) != found[1]:
        raise _Refused("what it says of itself is damaged")
    return state
