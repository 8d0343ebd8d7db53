"""What operators ask the process that owns a directory, and what it answers.

Structs with tags, as msgpack in frames (`fusee.wire.frame`). Fields are only ever appended,
each with a default, so that a command of one release can talk to an engine of another.
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

import msgspec

from fusee.api.requests import ClientRequest
from fusee.engine.commands.delete import Deleted
from fusee.engine.describe import JournalEntry, RunInfo, RunListRow
from fusee.engine.list_types import ListRequest, RunCount
from fusee.engine.tree import RunTree
from fusee.wire.body import Body, body_decoder
from fusee.wire.calls import CallReply as CallAnswer
from fusee.wire.calls import Ordinal

if TYPE_CHECKING:
    from collections.abc import Callable


class Message(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base of all requests and answers."""


# ---------------------------------------------------------------- requests


class AskInfo(Message, frozen=True, tag="info"):
    """Who are you?"""


class AskRuns(Message, frozen=True, tag="runs"):
    """Which runs are there?"""

    wanted: ListRequest = ListRequest()


class AskCount(Message, frozen=True, tag="count"):
    """How many runs are there?"""

    query: str = ""


class AskRun(Message, frozen=True, tag="run"):
    """What is this run, and what has it done? Without an ordinal: the newest of the ID."""

    id: str
    ordinal: Ordinal | None = None
    full_inputs: bool = True
    """False abbreviates the inputs that are stored as deltas."""


class SendSignal(Message, frozen=True, tag="signal"):
    """Send a signal. `payload` is JSON, empty for None; the same `signal_id` is one signal."""

    id: str
    name: str
    payload: bytes
    signal_id: str
    ordinal: Ordinal | None = None


class AskQuery(Message, frozen=True, tag="query"):
    """Ask a run's query handler. `payload` is JSON, empty for None."""

    id: str
    name: str
    payload: bytes
    ordinal: Ordinal | None = None


class DeleteRun(Message, frozen=True, tag="delete"):
    """Delete a run that has ended. Without an ordinal: the newest of the ID."""

    id: str
    ordinal: Ordinal | None = None


class AskTree(Message, frozen=True, tag="tree"):
    """What is this run linked with? Without an ordinal: the newest of the ID."""

    id: str
    ordinal: Ordinal | None = None


class SendCall(Message, frozen=True, tag="call"):
    """Any request of `fusee.api`. A new call travels in this and needs no message of its own."""

    request: ClientRequest


Request = (
    AskInfo | AskRuns | AskCount | AskRun | SendSignal | AskQuery | DeleteRun | AskTree | SendCall
)

# ---------------------------------------------------------------- answers


class OwnerInfo(Message, frozen=True, tag="info"):
    """The process that owns a directory. `refused` counts refused frames by reason."""

    pid: int
    version: str
    workflows: list[str]
    open_runs: int
    held_runs: int
    refused: dict[str, int] = {}


class Runs(Message, frozen=True, tag="runs"):
    """One page of a list, and where it goes on; see `engine.listing.Found`."""

    rows: list[RunListRow]
    cursor: str | None = None


class Counted(Message, frozen=True, tag="count"):
    """How many runs match."""

    count: RunCount


class Shown(Message, frozen=True, tag="run"):
    """One run and its operations, both of one moment."""

    info: RunInfo
    journal: list[JournalEntry]


class Signalled(Message, frozen=True, tag="signal"):
    """The signal is durable. `value_differs`: its ID was known with another value, which stands."""

    value_differs: bool = False


class Answered(Message, frozen=True, tag="query"):
    """What the query handler returned, as JSON; empty for None."""

    payload: bytes


class RunDeleted(Message, frozen=True, tag="delete"):
    """The run is gone for good; `deleted` says which it was."""

    deleted: Deleted


class Grown(Message, frozen=True, tag="tree"):
    """A run with what it is linked with."""

    tree: RunTree


class CallAnswered(Message, frozen=True, tag="call"):
    """The result of a `SendCall`; the request's `result_of` reads it."""

    answer: CallAnswer


class RefusalKind(StrEnum):
    """Why there is no other answer. The values are on the wire: never rename one."""

    NOT_FOUND = "not_found"
    FINISHED = "finished"
    STILL_RUNNING = "still_running"
    BACKLOGGED = "backlogged"
    OVERLOADED = "overloaded"
    STORAGE_FULL = "storage_full"
    INVALID = "invalid"
    BAD_QUERY = "bad_query"
    HELD = "held"
    UNKNOWN_HANDLER = "unknown_handler"
    FAILED = "failed"
    """The query handler raised."""
    CLOSING = "closing"
    """The engine takes no calls any more; nothing was done."""
    STOPPED = "stopped"
    """The engine stopped during the call, which may or may not have taken effect."""
    NO_QUORUM = "no_quorum"
    """No primary answered; nothing was done."""
    OUTCOME_UNKNOWN = "outcome_unknown"
    """No primary answered, and one may have done it."""
    BAD_FRAME = "bad_frame"
    TOO_LARGE = "too_large"
    INTERNAL = "internal"


class Refused(Message, frozen=True, tag="refused"):
    """No answer, and why; `text` is for people."""

    kind: str
    text: str


Answer = (
    OwnerInfo
    | Runs
    | Counted
    | Shown
    | Signalled
    | Answered
    | RunDeleted
    | Grown
    | CallAnswered
    | Refused
)

_encode = msgspec.msgpack.Encoder().encode


def encode_message(message: Request | Answer) -> bytes:
    """Return the body of the frames that carry a message."""
    return _encode(message)


decode_request: Callable[[Body], Request] = body_decoder(Request)
"""Return a request. Raises `BadFrame` on foreign bytes."""
decode_answer: Callable[[Body], Answer] = body_decoder(Answer)
"""Return an answer. Raises `BadFrame` on foreign bytes."""
