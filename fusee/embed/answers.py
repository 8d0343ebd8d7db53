"""What a primary has answered, as the replica reads it whose caller asked."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from fusee.base.errors import AlreadyFinished, AlreadyRunning, EngineError
from fusee.engine.deleting import Deleted
from fusee.engine.listing import Found, RunCount
from fusee.engine.views import JournalEntry, RunInfo
from fusee.record.failure import decode_failure
from fusee.record.group import decode_records
from fusee.record.kinds import Closed
from fusee.wire.calls import Refused, Unread

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.wire.calls import Answered, Value


def _reader(kind: Any) -> Callable[[bytes], Any]:
    decode = msgspec.msgpack.Decoder(kind).decode

    def read(data: bytes) -> Any:
        try:
            return decode(data)
        except msgspec.ValidationError as error:  # It has words that only a later release knows.
            raise _unread(str(error)) from None

    return read


_decode_shown: Callable[[bytes], tuple[RunInfo, list[JournalEntry]]] = _reader(
    tuple[RunInfo, list[JournalEntry]]
)
_decode_ordinal: Callable[[bytes], int] = _reader(int)
_decode_deleted: Callable[[bytes], Deleted] = _reader(Deleted)
_decode_found: Callable[[bytes], Found] = _reader(Found)
_decode_count: Callable[[bytes], RunCount] = _reader(RunCount)


class RunAt(msgspec.Struct, frozen=True):
    """A run of another replica, as far as a caller needs it."""

    ordinal: int


def value_of(answered: Answered | Unread) -> Any:
    """Return an answer that is none of an error; raise the error."""
    if isinstance(answered, Unread):
        raise _unread(answered.text)
    if not isinstance(answered, Refused):
        return answered
    error = decode_failure(answered.failure)
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        error.run = RunAt(answered.ordinal)
    raise error


def _unread(text: str) -> EngineError:
    done = "the primary has done what was asked"
    return EngineError(f"{done}, and this release does not understand its answer: {text}")


def payload_of(value: Value) -> bytes:
    """Return a query's answer."""
    return value.payload


def shown_of(value: Value) -> tuple[RunInfo, list[JournalEntry]]:
    """Return the description and the operations of a run."""
    return _decode_shown(value.payload)


def ordinal_of(value: Value) -> int:
    """Return which run is the newest."""
    return _decode_ordinal(value.payload)


def deleted_of(value: Value) -> Deleted:
    """Return which run was deleted."""
    return _decode_deleted(value.payload)


def found_of(value: Value) -> Found:
    """Return one page of a list."""
    return _decode_found(value.payload)


def count_of(value: Value) -> RunCount:
    """Return how many runs there are."""
    return _decode_count(value.payload)


def closed_of(value: Value) -> Closed:
    """Return the record that ended a run."""
    closed = decode_records(value.payload)[0]
    assert isinstance(closed, Closed), closed
    return closed
