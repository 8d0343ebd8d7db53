"""What a primary has answered, as the replica reads it whose caller asked."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from fusee.api.envelopes import Unread
from fusee.api.requests import unreadable_answer
from fusee.base.errors import AlreadyFinished, AlreadyRunning
from fusee.record.failure.encode import decode_failure
from fusee.wire.calls import ErrorReply

if TYPE_CHECKING:
    from fusee.wire.calls import CallReply


class RunAt(msgspec.Struct, frozen=True):
    """A run of another replica, as far as a caller needs it."""

    ordinal: int


def value_of(answered: CallReply | Unread) -> Any:
    """Return an answer that is none of an error; raise the error."""
    if isinstance(answered, Unread):
        raise unreadable_answer(answered.text)
    if not isinstance(answered, ErrorReply):
        return answered
    error = decode_failure(answered.failure)
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        error.run = RunAt(answered.ordinal)
    raise error
