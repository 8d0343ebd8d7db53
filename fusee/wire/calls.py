"""Field types, answers and the transport of calls between replicas.

The requests and their envelopes are in `fusee.api`, which knows the engine's result types.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Protocol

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

if TYPE_CHECKING:
    from collections.abc import Callable

Id = Annotated[str, Meta(min_length=1, max_length=ID_BYTES_MAX)]
Name = Annotated[str, Meta(max_length=NAME_BYTES_MAX)]
Payload = Annotated[bytes, Meta(max_length=PAYLOAD_BYTES_MAX)]
Ordinal = Annotated[int, Meta(ge=1, le=ORDINAL_MAX)]
Number = Annotated[int, Meta(ge=1, le=2**53)]
DurationUs = Annotated[int, Meta(ge=0, le=LATEST_US)]


class Words(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base of all that is said."""


class StepAttempt(Words, frozen=True):
    """Names one attempt of a step: its key, its number, and a digest of its name and input."""

    workflow_id: Id
    ordinal: Ordinal
    position: Number
    attempt: Number
    input_digest: Annotated[bytes, Meta(min_length=HASH_SIZE, max_length=HASH_SIZE)]


class NextAttempt(Words, frozen=True):
    """The retry policy's decision to try again."""

    delay_us: DurationUs
    elapsed_us: DurationUs
    """From the start of the first attempt to this failure; `Retry(within=)` counts it."""


class StepOutcome(Words, frozen=True):
    """What the function of an attempt returned or raised."""

    step: StepAttempt
    is_failure: bool
    payload: Payload
    retry: NextAttempt | None = None
    """Set for a failure that another attempt is to follow."""


# ---------------------------------------------------------------- what is answered


class Began(Words, frozen=True, tag="began"):
    """The start led to this run, which is durable."""

    ordinal: Ordinal
    started_by_me: bool
    input_differs: bool


class Taken(Words, frozen=True, tag="taken"):
    """The signal is durable; `input_differs` says whether its id was known with another value."""

    input_differs: bool


class Value(Words, frozen=True, tag="value"):
    """A query's answer, the record that closed a run, a view, or what was deleted."""

    payload: bytes


class Refused(Words, frozen=True, tag="refused"):
    """An error, recorded as a failure; `ordinal` is of the run that it tells of, 0 for none."""

    failure: bytes
    ordinal: int = 0


class Elsewhere(Words, frozen=True, tag="elsewhere"):
    """This replica does not lead. `may_have_begun`: it did when the call came."""

    may_have_begun: bool


Answered = Began | Taken | Value | Refused | Elsewhere


class CallTransport(Protocol):
    """Carries what is said between the members of a group: at most once, and in order.

    All of it on the application's loop.
    """

    def listen(
        self, on_heard: Callable[[int, bytes], None], on_disconnected: Callable[[int], None]
    ) -> None:
        """Say who hears a member, by its slot, and that the connection to it has ended."""
        ...

    def send(self, slot: int, data: bytes) -> bool:
        """Send to a member; False where it cannot be spoken to now, and nothing was sent."""
        ...

    def hang_up(self, slot: int, reason: str) -> None:
        """End the connection to a member that says what makes no sense."""
        ...
