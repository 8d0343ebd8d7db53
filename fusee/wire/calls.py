"""Calls that travel to the primary, and what comes back.

    origin ──Call(number, timeout, what)──> primary
           <──────Answer(number, how)──────
           ──Forget(number)──>                       nobody waits for it any more

An answer that is larger than a frame comes in parts, each of which is asked for:

           <──Part(number, some of its bytes)── ; ──More(number)──> ; ... until the last one

A call carries no sender: the connection has one. It may be carried out more than once, since its
origin sends it again when a primary dies; the request and signal ids in it make that one start
and one signal. Payloads are bytes here, and so are views: who asked knows their types.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Literal, Protocol

import msgspec
from msgspec import Meta

from fusee.base.checksum import HASH_SIZE
from fusee.base.durations import LATEST_US
from fusee.base.limits import (
    FORWARDED_OUTCOMES_MAX,
    ID_BYTES_MAX,
    NAME_BYTES_MAX,
    ORDINAL_MAX,
    PAGE_RUNS_MAX,
    PAYLOAD_BYTES_MAX,
)
from fusee.record.attributes import Attributes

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


# ---------------------------------------------------------------- what is asked


class Start(Words, frozen=True, tag="start"):
    """Begin a run, or find the one that the policy leads to."""

    workflow_id: Id
    workflow: Name
    version: Name
    input: Payload
    request_id: Annotated[bytes, Meta(min_length=16, max_length=16)]
    on_conflict: Literal["fail", "use_existing", "terminate_existing"]
    reuse: Literal["allow_failed_only", "allow", "reject"]
    attributes: Attributes = {}


class Signal(Words, frozen=True, tag="signal"):
    """Record a signal."""

    workflow_id: Id
    ordinal: Ordinal | None
    name: Name
    payload: Payload
    signal_id: Id
    since: Annotated[int, Meta(ge=0, le=ORDINAL_MAX)] = 0
    """Where it comes again: the newest run when it was sent first. 0 is for the first time."""


class Query(Words, frozen=True, tag="query"):
    """Ask a run's handler."""

    workflow_id: Id
    ordinal: Ordinal | None
    name: Name
    payload: Payload


class Delete(Words, frozen=True, tag="delete"):
    """Delete a run that has ended."""

    workflow_id: Id
    ordinal: Ordinal


class Result(Words, frozen=True, tag="result"):
    """Say how a run ends, when it does."""

    workflow_id: Id
    ordinal: Ordinal


class Show(Words, frozen=True, tag="show"):
    """Describe a run, and list its operations where they are wanted."""

    workflow_id: Id
    ordinal: Ordinal | None
    with_journal: bool


class Newest(Words, frozen=True, tag="newest"):
    """Say which run of an ID is the newest. Unlike `Show` it reads no journal."""

    workflow_id: Id


class Runs(Words, frozen=True, tag="runs"):
    """Return one page of a list of runs."""

    query: str
    limit: Annotated[int, Meta(ge=1, le=PAGE_RUNS_MAX)]
    cursor: str | None
    keys: dict[str, int] = {}


class Count(Words, frozen=True, tag="count"):
    """Count runs."""

    query: str
    keys: dict[str, int] = {}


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


class Outcomes(Words, frozen=True, tag="outcomes"):
    """Record what functions of an earlier primary have finished. Needs format level 2 (K-4)."""

    outcomes: Annotated[list[StepOutcome], Meta(max_length=FORWARDED_OUTCOMES_MAX)]


class Unread(Words, frozen=True, tag="unread"):
    """What this release cannot read, and why. Never said: see `unread`."""

    text: str


Asked = Start | Signal | Query | Delete | Result | Show | Newest | Runs | Count | Outcomes


class Call(Words, frozen=True, tag="call"):
    """One call. Its origin waits for `timeout_ms`; None is for as long as it takes."""

    number: Number
    timeout_ms: Annotated[int, Meta(ge=0)] | None
    asked: Asked | Unread


class Forget(Words, frozen=True, tag="forget"):
    """Nobody waits for this call any more."""

    number: Number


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


class Answer(Words, frozen=True, tag="answer"):
    """The one answer of a call."""

    number: Number
    answered: Answered | Unread


class Part(Words, frozen=True, tag="part"):
    """Some bytes of an `Answer` that is larger than a frame, in order."""

    number: Number
    data: bytes
    is_last: bool


class More(Words, frozen=True, tag="more"):
    """The next part, please."""

    number: Number


Said = Call | Forget | Answer | Part | More

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Said).decode


class BadCall(Exception):
    """Foreign bytes are no call and no answer."""


def encode(said: Said) -> bytes:
    """Return the bytes of a call or an answer."""
    return _encode(said)


def decode(data: bytes | bytearray | memoryview) -> Said:
    """Return what was said. Raises `BadCall` on foreign bytes."""
    try:
        return _decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise BadCall(str(error)) from None


class _Asking(Words, frozen=True, tag="call"):
    """A call as far as every release reads it."""

    number: Number


class _Answering(Words, frozen=True, tag="answer"):
    """An answer, likewise."""

    number: Number


_decode_numbered = msgspec.msgpack.Decoder(_Asking | _Answering).decode


def unread(data: bytes | bytearray, error: BadCall) -> Call | Answer | None:
    """Return the call or the answer that these bytes are but for what it says, None for neither.

    Whoever waits is told: the other may be of a later release, and it would be asked or answered
    in the same way again and again.
    """
    try:
        found = _decode_numbered(data)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None
    said = Unread(str(error))
    if isinstance(found, _Answering):
        return Answer(found.number, said)
    return Call(found.number, None, said)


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
