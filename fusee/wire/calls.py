"""Field types, replies and the transport interface for calls between replicas.

The requests and their envelopes are in `fusee.api`, which knows the engine's result types.
"""

from collections.abc import Callable
from typing import Annotated, Literal, Protocol

import msgspec
from msgspec import Meta

from fusee.base.checksum import HASH_SIZE, hash128
from fusee.base.durations import LATEST_US
from fusee.base.limits import (
    ID_BYTES_MAX,
    NAME_BYTES_MAX,
    ORDINAL_MAX,
    PAYLOAD_BYTES_MAX,
    STEP_SLOTS_MAX,
)
from fusee.record.kinds import LimitRule

Id = Annotated[str, Meta(min_length=1, max_length=ID_BYTES_MAX)]
Name = Annotated[str, Meta(max_length=NAME_BYTES_MAX)]
Payload = Annotated[bytes, Meta(max_length=PAYLOAD_BYTES_MAX)]
Ordinal = Annotated[int, Meta(ge=1, le=ORDINAL_MAX)]
Number = Annotated[int, Meta(ge=1, le=2**53)]
DurationUs = Annotated[int, Meta(ge=0, le=LATEST_US)]


class CallStruct(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base class of the structs in forwarded calls and their replies."""


class StartMessage(CallStruct, frozen=True):
    """A signal or an update that goes with a start."""

    is_update: bool
    name: Name
    payload: Payload
    message_id: Id
    since: Annotated[int, Meta(ge=0, le=ORDINAL_MAX)] = 0
    """In a retry, the ordinal of the newest run at the first attempt; otherwise 0 (CA-7)."""
    is_id_given: bool = False
    """The user has chosen the ID, so an earlier call may have used it at any time."""


class StepAttempt(CallStruct, frozen=True):
    """Names one attempt of a step: its key, its number, and a digest of its name and input."""

    workflow_id: Id
    ordinal: Ordinal
    position: Number
    attempt: Number
    input_digest: Annotated[bytes, Meta(min_length=HASH_SIZE, max_length=HASH_SIZE)]


class NextAttempt(CallStruct, frozen=True):
    """The retry policy's decision to try again."""

    delay_us: DurationUs
    elapsed_us: DurationUs
    """The time from the start of the first attempt to this failure, for `Retry(within=)`."""


class Stall(CallStruct, frozen=True):
    """A primary stood still and was deposed. The fields are those of the record `Stalled`."""

    reign: Annotated[int, Meta(ge=0)]
    after_us: DurationUs
    blame: Annotated[int, Meta(ge=0)]


class StepOutcome(CallStruct, frozen=True):
    """What the function of an attempt returned or raised."""

    step: StepAttempt
    is_failure: bool
    payload: Payload
    retry: NextAttempt | None = None
    """Set if the attempt failed and will be retried."""
    is_heartbeat: bool = False
    """The function still runs, and `payload` has its heartbeat details."""
    writer: Name = ""
    """The token of the call, if it has written to streams."""
    written: Annotated[int, Meta(ge=0)] = 0
    """How many items the call has written before this message."""
    has_items: bool = False
    """The function still runs, and `payload` has its next items, each with its stream's name."""
    stall: Stall | None = None
    """Set if this is no outcome, but says that the function ran then."""


# ---------------------------------------------------------------- replies


OfferState = Literal["waiting", "ready", "cancelled", "left", "closed"]
OfferEventKind = Literal["claim", "running", "idle", "heartbeat", "items", "outcome"]
FinishStatus = Literal["recorded", "refused", "pending"]


class Offer(CallStruct, frozen=True):
    """The state of one attempt of a remote step, as its owner tells it to the broker.

    Only a "ready" attempt is claimed. The owner wants no outcome of one that is "left" or "closed",
    and the step worker is asked to stop one that is "cancelled" or "closed".
    """

    number: int
    version: int
    """It rises with each change. An event about an earlier version's state is out of date."""
    attempt_id: Name
    """The same for every owner of the run (RP-2)."""
    pool: Name
    step: Name
    size_bytes: int
    state: OfferState = "waiting"
    is_new: bool = False
    """No earlier broker can have handed it out."""
    has_permits: bool = False
    """The broker then tells even a "left" or "closed" offer when the function has ended. An attempt
    without `limits` may set it only for that."""
    token: Name = ""
    """With `call`, the token for the step worker. Else that of an outcome which is decided."""
    call: bytes = b""
    """In the answer to a claim: the `StepCall`, which may be encrypted."""
    limits: list[tuple[LimitRule, str | None]] = []
    """Its concurrency limits, each with its key as the broker's table of permits knows it."""
    write: tuple[Name, FinishStatus] | None = None
    """If set, the offer only answers a write: its `StepReport.digest`, and its status."""
    is_declined: bool = False
    """The outcome of `token` has handed the attempt back, so it needs another step worker."""
    may_wait: bool = False
    """A step worker may prefetch it (RP-22)."""
    lease: tuple[Name, Name] | None = None
    """The token and the step worker of a call that the owner has handed out itself (RP-24)."""


class OfferEvent(CallStruct, frozen=True):
    """What the broker tells an owner about an offer."""

    index: int
    """Its place among the events of its session, from 1."""
    number: int
    version: int
    kind: OfferEventKind
    losses: int
    """How many leases of the attempt have lapsed."""
    token: Name = ""
    data: bytes = b""
    """The details of a heartbeat, a `StepWrite` or a `StepResult`. Each may be encrypted."""


class StepReport(CallStruct, frozen=True):
    """A step worker's heartbeat, write or outcome."""

    token: Name
    is_outcome: bool
    data: bytes
    is_write: bool = False

    @property
    def has_status(self) -> bool:
        """Whether the answer waits for the owner's decision."""
        return self.is_outcome or self.is_write

    def digest(self) -> str:
        """Return what identifies this report to every broker."""
        return hash128(self.token.encode(), self.data).hex()


class StepPoll(CallStruct, frozen=True):
    """A step worker's request: what it can take, what it runs, and what it has to report."""

    worker: Name
    pools: list[Name] = []
    steps: list[Name] = []
    """Empty for all steps of the pools."""
    slots: Annotated[int, Meta(ge=0, le=STEP_SLOTS_MAX)] = 0
    running: list[Name] = []
    report: StepReport | None = None
    is_closing: bool = False
    """The step worker wants its waiting polls to be answered now."""
    is_unchecked: bool = False
    """Its process has not passed its deploy check (RP-20)."""
    is_stalled: bool = False
    """Its process keeps the interpreter lock, and its renewer sends this (RP-31)."""
    prefetch: Annotated[int, Meta(ge=0, le=STEP_SLOTS_MAX)] = 0
    """Instead of `slots`: how many attempts it takes that may wait for a slot (RP-22)."""
    outcomes: list[tuple[Name, bytes]] = []
    """Instead of `report`: several outcomes, each with its token."""
    direct_starts: dict[Name, int] = {}
    """By pool, how many attempts it has had from its own engine since its last such poll."""


class StepPollReply(CallStruct, frozen=True):
    """The broker's answer to a `StepPoll`."""

    lease_s: float
    calls: list[tuple[str, bytes]]
    """The token and the `StepCall` of each new attempt."""
    stop: list[str]
    status: FinishStatus
    ended: list[str] = []
    """The tokens in `stop` whose outcome would be refused."""
    harmless: list[str] = []
    """Those in `ended` whose functions keep no other attempt waiting. The same holds for it."""
    decided: list[str] | None = None
    """The tokens of `outcomes` that are decided. None from a broker that lacks `prefetch` too."""


class StartReply(CallStruct, frozen=True, tag="began"):
    """The reply to a start: the run with this ordinal is durable."""

    ordinal: Ordinal
    started_by_me: bool
    input_differs: bool
    is_next: bool = False
    """A debounced start has asked for the run that follows this one and its chain."""


class SignalReply(CallStruct, frozen=True, tag="taken"):
    """The signal is durable.

    `input_differs` is set if its ID was used before with another value.
    """

    input_differs: bool


class ValueReply(CallStruct, frozen=True, tag="value"):
    """An encoded result: a query's answer, a run's final record or description, or what was
    deleted.
    """

    payload: bytes


class ErrorReply(CallStruct, frozen=True, tag="refused"):
    """An error, encoded as a failure record.

    `ordinal` is the run that it concerns, or 0 for none.
    """

    failure: bytes
    ordinal: int = 0


class NotPrimaryReply(CallStruct, frozen=True, tag="elsewhere"):
    """This replica is not the primary. `may_have_begun` is set if it was when the call arrived."""

    may_have_begun: bool


CallReply = StartReply | SignalReply | ValueReply | ErrorReply | NotPrimaryReply


class CallTransport(Protocol):
    """Delivers calls and replies between the members of a group, at most once and in order.

    All methods and callbacks run on the application's event loop.
    """

    def listen(
        self, on_heard: Callable[[int, bytes], None], on_disconnected: Callable[[int], None]
    ) -> None:
        """Register the callbacks for a received message and a closed connection.

        Both get the slot.
        """
        ...

    def send(self, slot: int, data: bytes) -> bool:
        """Send `data` to a member. Return False, with nothing sent, if that is not possible now."""
        ...

    def hang_up(self, slot: int, reason: str) -> None:
        """Close the connection to a member that has sent an invalid message."""
        ...
