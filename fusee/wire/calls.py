"""Field types, replies and the transport interface for calls between replicas.

The requests and their envelopes are in `fusee.api`, which knows the engine's result types.
"""

from collections.abc import Callable
from typing import Annotated, Protocol

import msgspec
from msgspec import Meta

from fusee.base.checksum import HASH_SIZE
from fusee.base.durations import LATEST_US
from fusee.base.limits import (
    ID_BYTES_MAX,
    NAME_BYTES_MAX,
    ORDINAL_MAX,
    PAYLOAD_BYTES_MAX,
)

Id = Annotated[str, Meta(min_length=1, max_length=ID_BYTES_MAX)]
Name = Annotated[str, Meta(max_length=NAME_BYTES_MAX)]
Payload = Annotated[bytes, Meta(max_length=PAYLOAD_BYTES_MAX)]
Ordinal = Annotated[int, Meta(ge=1, le=ORDINAL_MAX)]
Number = Annotated[int, Meta(ge=1, le=2**53)]
DurationUs = Annotated[int, Meta(ge=0, le=LATEST_US)]


class CallStruct(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base class of the structs in forwarded calls and their replies."""


class StartMessage(CallStruct, frozen=True):
    """A signal or an update that goes with a start. Needs format level 4 (K-4)."""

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


class StepOutcome(CallStruct, frozen=True):
    """What the function of an attempt returned or raised."""

    step: StepAttempt
    is_failure: bool
    payload: Payload
    retry: NextAttempt | None = None
    """Set if the attempt failed and will be retried."""
    is_heartbeat: bool = False
    """The function still runs, and `payload` has its heartbeat details. From format level 5 on."""


# ---------------------------------------------------------------- replies


class StartReply(CallStruct, frozen=True, tag="began"):
    """The reply to a start: the run with this ordinal is durable."""

    ordinal: Ordinal
    started_by_me: bool
    input_differs: bool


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
