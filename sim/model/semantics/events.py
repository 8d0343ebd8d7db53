"""The model's input. Runs are named "id/ordinal", and times are in microseconds.

An *index* counts the durable records. An event with index n is durable from count n on. The log
keeps the order of the events of one workflow ID, but a batch may reorder those of different IDs.
"""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator


class Mismatch(Exception):
    """The engine did something that the semantics do not allow."""


def require(condition: object, text: str) -> None:
    """Raise `Mismatch` with the text unless the condition holds."""
    if not condition:
        raise Mismatch(text)


@contextmanager
def about(event: Event) -> Iterator[None]:
    """Add an event to the message of a `Mismatch` that has none yet."""
    try:
        yield
    except Mismatch as mismatch:
        if mismatch.__cause__ is not None:
            raise
        raise Mismatch(f"{event.run}: {mismatch}; the log has {event}") from mismatch


class Result(NamedTuple):
    """A value, or the name of an exception class."""

    value: Any = None
    error: str = ""


@dataclass
class Event:
    """One durable fact about one run."""

    run: str
    index: int
    batch: range = field(repr=False)
    """The indexes from just before the event's batch to its end."""
    at_us: int
    is_copy: bool = field(repr=False)
    """Whether a reset or a retry has copied the event from the previous run."""


@dataclass
class Started(Event):
    """The run exists."""

    program: Any = field(repr=False)
    parent: str = field(default="", repr=False)
    """The key of the run whose call has started it, or ""."""
    level: int = field(default=0, repr=False)
    """The format level at which the run started, and which it keeps."""
    first_program: Any = field(default=None, repr=False)
    """The input of the start itself. `program` differs if a debounced start has replaced it."""
    parent_position: int = field(default=0, repr=False)
    shares_signals: bool = field(default=False, repr=False)

    @property
    def name(self) -> str:
        """The name of the start."""
        return name_of_start(self.first_program)


def name_of_start(program: Any) -> str:
    """Return the name of the start with this input. No two programs begin with the same label."""
    return f"start {program[0]['n']}"


@dataclass
class Debounced(Event):
    """A debounced start has replaced the run's input and delay, or has asked for a next run."""

    name: str
    start_us: int
    is_next: bool


@dataclass
class Queued(Event):
    """The run's place in its queue: "outside", "waiting", "left", "admitted" or "kept"."""

    stage: str
    timeout_us: int


@dataclass
class Reset(Event):
    """The run begins with a copy of the previous run's calls before `position`."""

    position: int
    is_retry: bool
    reapply: str
    source: str = ""
    """For a fork, the run of another ID that takes the previous run's place."""


@dataclass
class CopyEnded(Event):
    """The copy of a reset is complete."""


@dataclass
class Crashed(Event):
    """So many processes in a row have crashed while the run had work in progress."""

    count: int


@dataclass
class Called(Event):
    """The code called an operation. The name identifies it within the program."""

    position: int
    name: str
    due_us: int


@dataclass
class Patched(Event):
    """The code took the new branch of a patch."""

    name: str


@dataclass
class Configured(Event):
    """The run has a delayed start or a time limit. A time of 0 means none."""

    start_us: int
    deadline_us: int
    grace_us: int
    timeout_us: int
    """The length of the time limit. In a queue, it counts from the admission."""


@dataclass
class Controlled(Event):
    """The run was asked to "cancel", "terminate", "pause", "resume" or "time_out"."""

    action: str
    reason: str
    request_id: bytes = field(default=b"", repr=False)


@dataclass
class CancelDelivered(Event):
    """The code received the request to cancel its run."""


@dataclass
class AttemptFailed(Event):
    """An attempt of a step failed, and another is planned."""

    position: int
    attempt: int


@dataclass
class Finished(Event):
    """An operation has its outcome. The code has not seen it yet."""

    position: int
    result: Result
    token_use: str = ""
    """The name of the request, if a client has ended a completion with its token."""


@dataclass
class Heartbeat(Event):
    """A step or a completion is alive. Handing out the token counts as the first heartbeat."""

    position: int
    details: Any


@dataclass
class ChildLinked(Event):
    """A call of `ctx.child` now waits for a run: one that it started, or an existing one."""

    position: int
    ordinal: int
    is_new: bool


@dataclass
class Delivered(Event):
    """The code saw the outcome of an operation."""

    position: int


@dataclass
class Signalled(Event):
    """The run accepted a signal. Its value names the request or the instruction that sent it."""

    signal_id: str
    name: str
    value: str


@dataclass
class UpdateRequested(Event):
    """An update is durable, but not validated yet."""

    name: str


@dataclass
class UpdateRefused(Event):
    """The run has refused an update that was durable."""

    name: str


@dataclass
class UpdateAccepted(Event):
    """The run accepted an update. A `Finished` event at its position is the handler's end."""

    position: int
    name: str
    update: Any = field(repr=False)


@dataclass
class Closed(Event):
    """The run ended."""

    status: str
    result: Result
    reason: str


@dataclass
class StepCall:
    """One call of a step's function, as the outside world saw it."""

    operation: str
    """The run and the position of the step, as "id/ordinal/position"."""
    key: str
    label: int
    attempt: int
    index: int
    """How many records were durable when the function started."""
    is_deposed: bool
    """The caller had lost its place as the primary, and did not know that yet."""
    value: str
    """What the function returns, and sends as the details of its heartbeats."""
    details: str | None
    """The details of an earlier attempt that the function received."""
    has_effects: bool


@dataclass
class Reports:
    """The lines that the engines have logged. A fault can lose those about the last commits."""

    lines: list[str]
    reliable: list[range]
    """The periods without faults, as indexes."""
    unacknowledged: range = range(0)
    """The indexes at which an upgrade may have lost lines all the same."""

    def may_have(self, event: Event, text: str) -> bool:
        """Return whether a line about an event's run has this text, or may have been lost."""
        if event.index in self.unacknowledged:
            return True
        if not any(event.batch.start in one and event.batch.stop in one for one in self.reliable):
            return True
        return any(f" {event.run} " in line and text in line for line in self.lines)


@dataclass
class Request:
    """One attempt of a client to call the engine."""

    kind: str
    workflow_id: str
    ordinal: int | None
    name: str
    """Identifies the effect: a request ID, a signal's value or a reason. A retry has the same."""
    options: dict[str, Any] = field(default_factory=dict[str, Any], repr=False)
    first_index: int = 0
    """How many records were durable when the client sent the call."""
    last_index: int = 0
    """How many records were durable when the reply left."""
    reply: Result | None = None
    """None if the client never learned the outcome."""
    has_timed_out: bool = False
    """The call ended with `OutcomeUnknown`, although the faults had ended before it."""
