"""The requests that commands send to the process that owns a directory, and its answers.

They are tagged structs, sent as msgpack in frames (`fusee.wire.frame`). Fields are only ever
appended, each with a default, so that a command of one release can talk to an engine of another.
"""

from collections.abc import Callable
from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import Meta

from fusee.api.requests import By, ClientRequest, Reason
from fusee.base.certificate_expiry import PortCertificates
from fusee.base.deploy_verdict import DeployVerdict
from fusee.base.limits import BUILD_BYTES_MAX
from fusee.base.measurements import PoolUsage
from fusee.base.store_usage import StoreUsage
from fusee.base.worker_report import WorkerReport
from fusee.engine.command_types import Deleted
from fusee.engine.reports.describe import JournalEntry, RunInfo, RunListRow
from fusee.engine.reports.list_types import ListRequest, RunCount
from fusee.engine.reports.tree import RunTree
from fusee.wire.body import Body, body_decoder
from fusee.wire.calls import CallReply as CallAnswer
from fusee.wire.calls import Ordinal


class OwnerMessage(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base of all requests and answers."""


# ---------------------------------------------------------------- requests


class AskInfo(OwnerMessage, frozen=True, tag="info"):
    """Get the owning process's identity and its run counts."""


class AskRuns(OwnerMessage, frozen=True, tag="runs"):
    """List runs."""

    wanted: ListRequest = ListRequest()


class AskCount(OwnerMessage, frozen=True, tag="count"):
    """Count runs."""

    query: str = ""


class AskRun(OwnerMessage, frozen=True, tag="run"):
    """Describe a run and its operations. The default is the ID's newest run."""

    id: str
    ordinal: Ordinal | None = None
    full_inputs: bool = True
    """False abbreviates the inputs that are stored as deltas."""
    with_result: bool = False
    """Also return the result, if the run has completed."""


class SendSignal(OwnerMessage, frozen=True, tag="signal"):
    """Send a signal. `payload` is JSON, empty for None. `signal_id` deduplicates it."""

    id: str
    name: str
    payload: bytes
    signal_id: str
    ordinal: Ordinal | None = None
    by: By = ""
    reason: Reason = ""
    is_external: bool = False


class AskQuery(OwnerMessage, frozen=True, tag="query"):
    """Ask a run's query handler. `payload` is JSON, empty for None."""

    id: str
    name: str
    payload: bytes
    ordinal: Ordinal | None = None
    is_external: bool = False


class DeleteRun(OwnerMessage, frozen=True, tag="delete"):
    """Delete a finished run. The default is the ID's newest run."""

    id: str
    ordinal: Ordinal | None = None
    by: By = ""
    reason: Reason = ""


class AskTree(OwnerMessage, frozen=True, tag="tree"):
    """Get the tree of runs linked to a run. The default is the ID's newest run."""

    id: str
    ordinal: Ordinal | None = None


class SendCall(OwnerMessage, frozen=True, tag="call"):
    """Carries any request of `fusee.api`, so a new client call needs no message of its own."""

    request: ClientRequest


CALLS_MAX = 100
"""The most requests in one `SendCalls`."""


class SendCalls(OwnerMessage, frozen=True, tag="calls"):
    """Carries requests that the engine executes concurrently, so that they can share a commit."""

    requests: Annotated[list[ClientRequest], Meta(max_length=CALLS_MAX)]


class FinalizeUpgrade(OwnerMessage, frozen=True, tag="finalize"):
    """Have a standalone server commit its newest format level. It answers with its `OwnerInfo`."""


class AcceptBuild(OwnerMessage, frozen=True, tag="accept_build"):
    """Have this process note that a build needs no deploy check. It answers with `OwnerInfo`."""

    build: Annotated[str, Meta(min_length=1, max_length=BUILD_BYTES_MAX)]
    by: By = ""


class CompactStore(OwnerMessage, frozen=True, tag="compact_store"):
    """Have this process compact its run store, once that includes batch `op`.

    It answers with `Progress` at once. Repeat the request with the same `id` to follow the work.
    """

    id: Annotated[str, Meta(max_length=64)]
    op: Annotated[int, Meta(ge=0)] = 0
    by: By = ""


class TrimLog(OwnerMessage, frozen=True, tag="trim_log"):
    """Have this process remove all log that it has written until now.

    Follow it like `CompactStore`. In a group, keep asking the primary until all replicas are done.
    """

    id: Annotated[str, Meta(max_length=64)]
    by: By = ""


class EncryptedMessage(OwnerMessage, frozen=True, tag="encrypted"):
    """Another request, or the answer to it, encrypted; see `fusee.admin.encryption`."""

    data: bytes


Request = (
    AskInfo
    | AskRuns
    | AskCount
    | AskRun
    | SendSignal
    | AskQuery
    | DeleteRun
    | AskTree
    | SendCall
    | SendCalls
    | FinalizeUpgrade
    | AcceptBuild
    | CompactStore
    | TrimLog
    | EncryptedMessage
)

# ---------------------------------------------------------------- answers


class OwnerInfo(OwnerMessage, frozen=True, tag="info"):
    """The process that owns a directory. `refused` counts refused frames by reason."""

    pid: int
    version: str
    workflows: list[str]
    open_runs: int
    held_runs: int
    refused: dict[str, int] = {}
    format_level: int = 0
    """The level that the group has committed; 0 from a release that does not report it."""
    workers: WorkerReport | None = None
    """Set only by a server that is the primary."""
    is_confidential: bool = False
    """Whether a command needs the key to send or see user data (EN-6)."""
    readable_level: int = 0
    """The newest level that its release reads; 0 from a release that does not report it."""
    is_paused: bool = False
    """Whether it was restored from a backup and has not been resumed."""
    is_storage_full: bool = False
    backup_failing_s: float = 0.0
    """For how long its backup has been failing or has made no progress."""
    backup_error: str = ""
    backup_loss_age_s: float | None = None
    """How long ago it last found that its backup had lost history."""
    time_ahead_us: int = 0
    """How far its time is ahead of its clocks. Only a primary knows that."""
    ignored_jump_us: int = 0
    """The size of a jump of its clocks that it does not follow yet."""
    stall_suspects: int = 0
    """How many runs it suspects of stalling their primaries (CL-6)."""
    deadlocks: list[str] = []
    """The members of each cycle of runs that wait for each other's slots (QU-16)."""
    certificates: PortCertificates = PortCertificates()
    is_disk_hung: bool = False
    """Whether a write to its log has not returned for seconds."""
    has_left_calls: bool = False
    """Whether it is an engine, and a server has left stored calls in its directory."""
    deploy_check: DeployVerdict | None = None
    build: str | None = None
    """The build of its application. None if that is unknown, and for a server."""
    store: StoreUsage | None = None
    """None if its run store cannot be read, and from a release that cannot compact it."""
    pools: dict[str, PoolUsage] = {}
    """Only a primary has them."""


class Progress(OwnerMessage, frozen=True, tag="progress"):
    """How far a `CompactStore` or a `TrimLog` has come."""

    is_done: bool
    error: str = ""
    """Why the work has ended without success."""
    waits_for: str = ""
    store: StoreUsage | None = None


class RunListReply(OwnerMessage, frozen=True, tag="runs"):
    """One page of a list, and the cursor of the next page."""

    rows: list[RunListRow]
    cursor: str | None = None


class CountReply(OwnerMessage, frozen=True, tag="count"):
    """How many runs match."""

    count: RunCount


class RunReply(OwnerMessage, frozen=True, tag="run"):
    """One run and its operations, read at the same moment."""

    info: RunInfo
    journal: list[JournalEntry]
    result: bytes | None = None
    """The payload of a completed run's result, if it was requested. Older engines omit it."""


class SignalAck(OwnerMessage, frozen=True, tag="signal"):
    """The signal is durable.

    `value_differs` is true if its ID was already used with another value, which is kept.
    """

    value_differs: bool = False


class QueryReply(OwnerMessage, frozen=True, tag="query"):
    """What the query handler returned, as JSON; empty for None."""

    payload: bytes


class DeleteReply(OwnerMessage, frozen=True, tag="delete"):
    """The deletion is durable. `deleted` identifies the run."""

    deleted: Deleted


class TreeReply(OwnerMessage, frozen=True, tag="tree"):
    """The tree of runs linked to a run."""

    tree: RunTree


class CallResult(OwnerMessage, frozen=True, tag="call"):
    """The result of a `SendCall`; the request's `result_of` reads it."""

    answer: CallAnswer


class RefusalKind(StrEnum):
    """Why a request was refused. The values are sent over the wire: never rename one."""

    NOT_FOUND = "not_found"
    FINISHED = "finished"
    STILL_RUNNING = "still_running"
    BACKLOGGED = "backlogged"
    OVERLOADED = "overloaded"
    STORAGE_FULL = "storage_full"
    INVALID = "invalid"
    BAD_QUERY = "bad_query"
    HELD = "held"
    KEY_MISSING = "key_missing"
    UNKNOWN_HANDLER = "unknown_handler"
    FAILED = "failed"
    """The query handler raised."""
    CLOSING = "closing"
    """The engine no longer accepts calls; nothing was done."""
    STOPPED = "stopped"
    """The engine stopped during the call, which may or may not have taken effect."""
    NO_QUORUM = "no_quorum"
    """No primary answered; nothing was done."""
    OUTCOME_UNKNOWN = "outcome_unknown"
    """No primary answered, but one may have executed the request."""
    BAD_FRAME = "bad_frame"
    TOO_LARGE = "too_large"
    INTERNAL = "internal"


class Refusal(OwnerMessage, frozen=True, tag="refused"):
    """A refused request. `text` is the message for the operator."""

    kind: str
    text: str


class CallResults(OwnerMessage, frozen=True, tag="calls"):
    """The answers to a `SendCalls`, in the order of its requests."""

    answers: list[CallResult | Refusal]


Answer = (
    OwnerInfo
    | RunListReply
    | CountReply
    | RunReply
    | SignalAck
    | QueryReply
    | DeleteReply
    | TreeReply
    | CallResult
    | Progress
    | CallResults
    | EncryptedMessage
    | Refusal
)

_encode = msgspec.msgpack.Encoder().encode


def encode_message(message: Request | Answer) -> bytes:
    """Return the body of the frames that carry a message."""
    return _encode(message)


decode_request: Callable[[Body], Request] = body_decoder(Request)
"""Decode a request. Raises `BadFrame` if the bytes are not one."""
decode_answer: Callable[[Body], Answer] = body_decoder(Answer)
"""Decode an answer. Raises `BadFrame` if the bytes are not one."""
