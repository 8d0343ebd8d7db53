"""One request type for each call of an engine, with its result type and its idempotency key.

Every transport has one method, `Caller.call(request)`: the local engine, the router of a group,
the admin socket and the simulator. To add a call, add its request here and to `ClientRequest`, and
its handler to `fusee.client.local`.

Requests are sent as msgpack arrays. Tags are never reused, and fields are only appended, with a
default; an older release ignores them. A request may be carried out more than once, because its
origin sends it again after a failover; the IDs in it ensure that it takes effect once.
"""

from collections.abc import Awaitable
from functools import cache
from typing import (
    Annotated,
    Any,
    ClassVar,
    Generic,
    Literal,
    Protocol,
    Self,
    TypeVar,
)

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from fusee.api.archive_report import ArchiveReport
from fusee.api.run_options import RunOptions
from fusee.base.errors import EngineError, UpgradeRequired
from fusee.base.format_levels import FormatLevel, level_needed
from fusee.base.limits import (
    COUNTED_RUNS,
    FORWARDED_OUTCOMES_MAX,
    HEARTBEAT_DETAILS_BYTES_MAX,
    LIMIT_SIZE_MAX,
    MESSAGES_PER_CALL_MAX,
    ORDINAL_MAX,
    PAGE_OPERATIONS_MAX,
    PAGE_RUNS_MAX,
    REASON_CHARS_MAX,
)
from fusee.engine.commands.control import ControlResult
from fusee.engine.commands.delete import Deleted
from fusee.engine.commands.start import OnConflict, Reuse
from fusee.engine.outbox.messages import AnyMessage, Receipt
from fusee.engine.permits import LimitInfo
from fusee.engine.reports.describe import JournalEntry, RunInfo
from fusee.engine.reports.list_types import PAGE_RUNS, RunCount, RunPage
from fusee.engine.reports.page_types import JournalPage, StatusCounts
from fusee.engine.reset_types import Reapply, ResetResult
from fusee.engine.update_index import UpdateReply
from fusee.record.attributes import Attributes
from fusee.record.completion_token import Token
from fusee.record.group import decode_records, encode_records
from fusee.record.kinds import Action, Closed
from fusee.wire.calls import (
    CallReply,
    CallStruct,
    DurationUs,
    Id,
    Name,
    Ordinal,
    Payload,
    SignalReply,
    StartMessage,
    StartReply,
    StepOutcome,
    ValueReply,
)

R = TypeVar("R")
_encode = msgspec.msgpack.Encoder().encode
_decoder_of = cache(msgspec.msgpack.Decoder)


class Request(CallStruct, Generic[R], frozen=True):
    """A call whose result is of the type `R`."""

    result_type: ClassVar[Any]
    """`R` at run time, for results that are sent as msgpack inside a `ValueReply`."""

    @property
    def identity(self) -> str:
        """The idempotency key, by which a retry is recognized. Empty for a read-only request."""
        return ""

    def at_level(self, format_level: int) -> Self:
        """Return the request with defaults in the fields that this level does not use (K-4)."""
        return self

    def answer_of(self, result: R) -> CallReply:
        """Convert a result to the reply that the primary sends."""
        return ValueReply(_encode(result))

    def result_of(self, answer: Any) -> R:
        """Convert the primary's reply back to the result."""
        try:
            result: R = _decoder_of(self.result_type).decode(answer.payload)
        except msgspec.ValidationError as error:  # It has values that only a later release knows.
            raise unreadable_answer(str(error)) from None
        return result


class Caller(Protocol):
    """A transport that takes requests to an engine."""

    @property
    def format_level(self) -> int:
        """A level that the group has committed: payloads of requests may use it (K-4)."""
        ...

    def call(self, request: Request[R]) -> Awaitable[R]:
        """Execute a request; return its result once everything that it reports is durable."""
        ...


def unreadable_answer(text: str) -> EngineError:
    """Return the error for an answer that only a later release can decode."""
    done = "the primary has executed the request"
    return EngineError(
        f"{done}, but this release does not understand its answer ({text}); upgrade this replica"
    )


class StartRequest(Request[StartReply], frozen=True, tag="start"):
    """Start a run, or return an existing one if `on_conflict` or the request ID says so."""

    workflow_id: Id
    workflow: Name
    version: Name
    input: Payload
    request_id: Annotated[bytes, Meta(min_length=16, max_length=16)]
    on_conflict: OnConflict
    reuse: Reuse
    attributes: Attributes = {}
    retention_s: Annotated[int, Meta(ge=0)] | None = None
    """Set by an origin that has the workflow, so that a primary without it can accept the start."""
    is_acknowledged: bool = True
    """False lets a standalone engine answer before the commit, for a caller that goes on to wait
    for the result. A group always waits for the commit."""
    trace_context: dict[str, str] = {}
    """The caller's OpenTelemetry context, as headers."""
    options: RunOptions | None = None
    """The run's delay, timeout and memo. They need format level 4."""
    message: StartMessage | None = None
    """A signal or an update for the run that the start creates or finds."""

    @property
    def identity(self) -> str:
        return self.request_id.hex()

    def at_level(self, format_level: int) -> Self:
        if self.options is not None:
            self.options.check_level(format_level)  # An older primary would ignore them.
        is_new = format_level >= FormatLevel.START_CONTEXT
        return self if is_new else replace(self, retention_s=None, trace_context={})

    def answer_of(self, result: StartReply) -> CallReply:
        return result

    def result_of(self, answer: StartReply) -> StartReply:
        return answer


class SignalRequest(Request[bool], frozen=True, tag="signal"):
    """Record a signal. The result says whether its ID was already used with another value."""

    workflow_id: Id
    ordinal: Ordinal | None
    name: Name
    payload: Payload
    signal_id: Id | None
    """The first transport that receives None generates an ID."""
    since: Annotated[int, Meta(ge=0, le=ORDINAL_MAX)] = 0
    """In a retry, the ordinal of the newest run at the first attempt; otherwise 0 (CA-7)."""

    @property
    def identity(self) -> str:
        return self.signal_id or ""

    def answer_of(self, result: bool) -> CallReply:
        return SignalReply(result)

    def result_of(self, answer: SignalReply) -> bool:
        return answer.input_differs


class QueryRequest(Request[bytes], frozen=True, tag="query"):
    """Call a query handler of a run. Its input and its answer are JSON."""

    workflow_id: Id
    ordinal: Ordinal | None
    name: Name
    payload: Payload

    def answer_of(self, result: bytes) -> CallReply:
        return ValueReply(result)

    def result_of(self, answer: ValueReply) -> bytes:
        return answer.payload


class UpdateRequest(Request[UpdateReply], frozen=True, tag="update"):
    """Send an update, and wait until the run has accepted or refused it. Needs format level 4."""

    workflow_id: Id
    ordinal: Ordinal | None
    """A router replaces None before it sends this."""
    name: Name
    payload: Payload
    update_id: Id | None
    """The first transport that receives None generates an ID."""
    result_type: ClassVar[Any] = UpdateReply

    @property
    def identity(self) -> str:
        return self.update_id or ""


class UpdateResultRequest(Request[UpdateReply], frozen=True, tag="update_result"):
    """Wait for the end of an update that this run has accepted."""

    workflow_id: Id
    ordinal: Ordinal
    update_id: Id
    result_type: ClassVar[Any] = UpdateReply


class DeleteRequest(Request[Deleted], frozen=True, tag="delete"):
    """Delete a run that has ended. A router replaces an ordinal of None before it sends this."""

    workflow_id: Id
    ordinal: Ordinal | None
    result_type: ClassVar[Any] = Deleted

    @property
    def identity(self) -> str:
        return f"{self.workflow_id}/{self.ordinal}"


ControlVerb = Literal["cancel", "terminate", "pause", "resume"]


class ControlRequest(Request[ControlResult], frozen=True, tag="control"):
    """Cancel, terminate, pause or resume a run. Needs format level 4 (K-4)."""

    workflow_id: Id
    ordinal: Ordinal | None
    verb: ControlVerb
    reason: Annotated[str, Meta(max_length=REASON_CHARS_MAX)] = ""
    request_id: Annotated[bytes, Meta(min_length=16, max_length=16)] | None = None
    """The first transport that receives None generates an ID."""
    is_retry: bool = False
    """Whether an earlier attempt may have been executed."""
    result_type: ClassVar[Any] = ControlResult

    @property
    def identity(self) -> str:
        return (self.request_id or b"").hex()

    @property
    def action(self) -> Action:
        """The verb as it is recorded."""
        return Action[self.verb.upper()]

    def at_level(self, format_level: int) -> Self:
        if format_level < FormatLevel.RUN_CONTROL:
            raise UpgradeRequired(level_needed(f"{self.verb}()", FormatLevel.RUN_CONTROL))
        return self


class ResultRequest(Request[tuple[int, Closed]], frozen=True, tag="result"):
    """Wait for a run to end. The result is its ordinal and the record that closed its chain."""

    workflow_id: Id
    ordinal: Ordinal | None
    """A router replaces None before it sends this."""
    timeout_s: float | None = None
    """The caller's own limit. A router applies it, and sends None."""
    is_exact: bool = False
    """Return the end of this very run, which has ended, even if it was reset afterwards."""

    def answer_of(self, result: tuple[int, Closed]) -> CallReply:
        return ValueReply(encode_records([result[1]]))

    def result_of(self, answer: ValueReply) -> tuple[int, Closed]:
        closed = decode_records(answer.payload)[0]
        assert isinstance(closed, Closed), closed
        assert self.ordinal is not None
        return self.ordinal, closed


class ShowRequest(Request[tuple[RunInfo, list[JournalEntry]]], frozen=True, tag="show"):
    """Describe a run, and list its operations as of the same moment if they are wanted."""

    workflow_id: Id
    ordinal: Ordinal | None
    with_journal: bool = False
    full_inputs: bool = True
    """False abbreviates the inputs that are stored as deltas."""
    hides_data: bool = False
    """Leave out the encrypted data, because the caller has no key."""
    result_type: ClassVar[Any] = tuple[RunInfo, list[JournalEntry]]


class NewestRequest(Request[int], frozen=True, tag="newest"):
    """Return the ordinal of the newest run of an ID. Unlike `ShowRequest`, it reads no journal."""

    workflow_id: Id
    result_type: ClassVar[Any] = int


class ListRunsRequest(Request[RunPage], frozen=True, tag="runs"):
    """Return one page of a list of runs; the fields are those of `ListRequest`."""

    query: str = ""
    limit: Annotated[int, Meta(ge=1, le=PAGE_RUNS_MAX)] = PAGE_RUNS
    cursor: str | None = None
    keys: dict[str, int] = {}
    result_type: ClassVar[Any] = RunPage


class CountRunsRequest(Request[RunCount], frozen=True, tag="count"):
    """Count runs."""

    query: str
    keys: dict[str, int] = {}
    result_type: ClassVar[Any] = RunCount


class BackupRequest(Request[ArchiveReport], frozen=True, tag="backup"):
    """Report how far the log is archived. Needs format level 4 (K-4)."""

    base_since_us: Annotated[int, Meta(ge=0)] = 0
    """Unless this is 0, also begin a base if none was begun at this group time or later."""
    result_type: ClassVar[Any] = ArchiveReport


class EndRestorePauseRequest(Request[bool], frozen=True, tag="end-restore-pause"):
    """Let a restored engine run. The result says whether it was paused. Needs level 4 (K-4)."""

    result_type: ClassVar[Any] = bool

    @property
    def identity(self) -> str:
        return "end-restore-pause"


class CompleteRequest(Request[None], frozen=True, tag="complete"):
    """Give a completion its value, or its failure. Needs format level 4 (K-4)."""

    token: Token
    payload: Payload
    is_failure: bool = False
    result_type: ClassVar[Any] = None

    @property
    def identity(self) -> str:
        return self.token.key


class CheckTokenRequest(Request[None], frozen=True, tag="check-token"):
    """Refuse a completion token that no run has issued. Needs format level 5 (K-4)."""

    token: Token
    result_type: ClassVar[Any] = None


class HeartbeatRequest(Request[None], frozen=True, tag="heartbeat"):
    """Report that the holder of a completion token is alive. Needs format level 4 (K-4)."""

    token: Token
    details: Annotated[bytes, Meta(max_length=HEARTBEAT_DETAILS_BYTES_MAX)] = b""
    result_type: ClassVar[Any] = None


class ListLimitsRequest(Request[list[LimitInfo]], frozen=True, tag="limits"):
    """List the limits that the primary knows."""

    result_type: ClassVar[Any] = list[LimitInfo]


class ChangeLimitRequest(Request[list[LimitInfo]], frozen=True, tag="change-limit"):
    """Change a limit, and return its new state. Needs format level 4 (K-4).

    A `size` of None removes an earlier change. A `per_us` or `burst` of 0 keeps the present one.
    """

    name: Name
    size: Annotated[int, Meta(ge=0, le=LIMIT_SIZE_MAX)] | None
    request_id: Name
    per_us: DurationUs = 0
    burst: Annotated[int, Meta(ge=0, le=LIMIT_SIZE_MAX)] = 0
    result_type: ClassVar[Any] = list[LimitInfo]

    @property
    def identity(self) -> str:
        return self.request_id


class OutcomesRequest(Request[None], frozen=True, tag="outcomes"):
    """Record the outcomes of steps that ran on an earlier primary. Needs format level 2 (K-4)."""

    outcomes: Annotated[list[StepOutcome], Meta(max_length=FORWARDED_OUTCOMES_MAX)]
    result_type: ClassVar[Any] = None


class MessagesRequest(Request[list[Receipt]], frozen=True, tag="messages"):
    """Deliver messages from the outbox of a run, in order. Only workers send this (SV-10).

    The result has the receipts of the first messages. The others were not delivered.
    """

    workflow_id: Id
    messages: Annotated[list[AnyMessage], Meta(min_length=1, max_length=MESSAGES_PER_CALL_MAX)]
    is_repeat: bool = False
    """Whether any of them may have been delivered before."""
    result_type: ClassVar[Any] = list[Receipt]


class CheckedStart(msgspec.Struct, frozen=True):
    """What a start needs from the code of its workflow."""

    version: str
    input: bytes = b""
    retention_s: int = 0


class CheckStartRequest(Request[CheckedStart], frozen=True, tag="check-start"):
    """Have any worker with a workflow's code check a start. Only server mode takes this (SV-18)."""

    workflow: Name
    version: str
    """Empty for the newest."""
    input: Payload | None
    """The arguments as plain JSON. With None, the server only says whether a worker has the code.
    """
    takes_bare_argument: bool = False
    """JSON that is no object is the first argument, as for a schedule."""
    result_type: ClassVar[Any] = CheckedStart


class EncryptedRequest(Request[bytes], frozen=True, tag="encrypted"):
    """Another request, encrypted; the reply is a `ValueReply` with its encrypted reply (EN-6).

    Needs format level 4 (K-4).
    """

    call: bytes


class RelayRequest(Request[bytes], frozen=True, tag="relay"):
    """Have a worker answer an encrypted request of the `fusee` command. Only servers take this."""

    message: bytes
    is_retry: bool = False
    """An earlier attempt may have been executed. The server then refuses this one: it cannot read
    the message, so it cannot make sure that a second attempt concerns the same run."""

    @property
    def identity(self) -> str:
        return "relay"

    def answer_of(self, result: bytes) -> CallReply:
        return ValueReply(result)

    def result_of(self, answer: ValueReply) -> bytes:
        return answer.payload


EVERY_POSITION = 2**53
"""A position above that of every operation."""


class ResetRequest(Request[ResetResult], frozen=True, tag="reset"):
    """Start the next run of an ID from a position of this one. Needs format level 4 (K-4)."""

    workflow_id: Id
    ordinal: Ordinal
    request_id: Annotated[bytes, Meta(min_length=16, max_length=16)] | None
    """The first transport that receives None generates an ID."""
    to: Annotated[int, Meta(ge=1, le=EVERY_POSITION)] | Name
    reapply: Reapply = "all"
    version: Name | None = None
    confirmed_to: Annotated[int, Meta(ge=0, le=EVERY_POSITION)] = 0
    """The caller agrees that operations with effects up to this position may run again."""
    is_dry_run: bool = False
    result_type: ClassVar[Any] = ResetResult

    @property
    def identity(self) -> str:
        return "" if self.is_dry_run else (self.request_id or b"").hex()

    def at_level(self, format_level: int) -> Self:
        if format_level < FormatLevel.RESETS:
            raise UpgradeRequired(level_needed("reset()", FormatLevel.RESETS))
        return self


class RetryRequest(Request[ResetResult], frozen=True, tag="retry"):
    """Continue a failed or held run. Needs format level 4 (K-4)."""

    workflow_id: Id
    ordinal: Ordinal
    request_id: Annotated[bytes, Meta(min_length=16, max_length=16)] | None
    """The first transport that receives None generates an ID."""
    member: Ordinal
    """The run that the caller knows. The run with `ordinal` must be in the same chain."""
    result_type: ClassVar[Any] = ResetResult

    @property
    def identity(self) -> str:
        return (self.request_id or b"").hex()

    def at_level(self, format_level: int) -> Self:
        if format_level < FormatLevel.RESETS:
            raise UpgradeRequired(level_needed("retry()", FormatLevel.RESETS))
        return self


class JournalPageRequest(Request[JournalPage], frozen=True, tag="journal-page"):
    """Describe a run, with one page of its operations. Needs format level 4 (K-4)."""

    workflow_id: Id
    ordinal: Ordinal | None
    first: Annotated[int, Meta(ge=0, le=EVERY_POSITION)]
    """The position of the first operation. 0, or one beyond the end, asks for the last page."""
    limit: Annotated[int, Meta(ge=1, le=PAGE_OPERATIONS_MAX)]
    hides_data: bool = False
    """Leave out the encrypted data, because the caller has no key."""
    result_type: ClassVar[Any] = JournalPage

    def at_level(self, format_level: int) -> Self:
        if format_level < FormatLevel.PAGES:
            raise UpgradeRequired(level_needed("the page of a run", FormatLevel.PAGES))
        return self


class StatusCountsRequest(Request[StatusCounts], frozen=True, tag="status-counts"):
    """Count the runs of a query by status and by hold. Needs format level 4 (K-4)."""

    query: str
    up_to: Annotated[int, Meta(ge=1, le=EVERY_POSITION)] | None = COUNTED_RUNS
    """Stop after this many runs, or without a condition after this many of each status."""
    result_type: ClassVar[Any] = StatusCounts

    def at_level(self, format_level: int) -> Self:
        if format_level < FormatLevel.PAGES:
            raise UpgradeRequired(level_needed("counting by status", FormatLevel.PAGES))
        return self


ClientRequest = (
    StartRequest
    | SignalRequest
    | QueryRequest
    | UpdateRequest
    | UpdateResultRequest
    | DeleteRequest
    | ControlRequest
    | ResetRequest
    | RetryRequest
    | ResultRequest
    | ShowRequest
    | JournalPageRequest
    | StatusCountsRequest
    | NewestRequest
    | ListRunsRequest
    | CountRunsRequest
    | CompleteRequest
    | CheckTokenRequest
    | HeartbeatRequest
    | ListLimitsRequest
    | ChangeLimitRequest
    | BackupRequest
    | EndRestorePauseRequest
    | CheckStartRequest
)
AnyRequest = ClientRequest | OutcomesRequest | MessagesRequest | EncryptedRequest | RelayRequest
