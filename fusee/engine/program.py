"""The interface between the engine and workflow code.

The engine decides when the code runs and which outcome it receives. It does not import the event
loop that the code runs on; `fusee.sdk.activation` implements `Program`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence, Sized
from typing import Any, Final, Literal, NewType, Protocol

import msgspec

from fusee.base.diagnostics.entry import Finding, Line
lazy from fusee.journal.machine import Machine
lazy from fusee.journal.texts import CodeAction
lazy from fusee.record.kinds import OpKind, Outcome, QueueOptions, Started, Status
lazy from fusee.values.codec.signature import CallSignature


class Undecoded:
    """Marks an `OpResult` whose value must still be decoded from its payload."""


UNDECODED = Undecoded()


class OpResult(msgspec.Struct, gc=False):
    """An outcome that the code has not received yet. `recorded` means that the journal has it."""

    position: int
    outcome: Outcome
    payload: bytes = b""
    value: Any = UNDECODED
    attempt: int = 1
    number: int = 0
    recorded: bool = False
    weight: int = 0
    """The bytes that count as pressure on the log while it is in an inbox; see `CommitLog.weigh`.
    """


HoldKind = Literal[
    "blocked-loop", "continuing", "crash-loop", "damaged-journal", "decode", "diagnostic",
    "hold_on", "journal-full", "key-missing", "moved-input", "no-code", "nondeterminism",
    "refused-call", "stalled-primary", "stream",
]  # fmt: skip
DetailedReason = NewType("DetailedReason", str)
HoldReason = HoldKind | DetailedReason


def detailed(kind: HoldKind, detail: object) -> DetailedReason:
    """Return a reason that names its class, key or version, such as `hold_on:KeyError`."""
    return DetailedReason(f"{kind}:{detail}")


SHARED_OBJECT_HINT: Final = (
    "runs cannot share a semaphore, lock, event, queue, future or task, such as a module's; create"
    " it in the workflow or use it only in steps, or use a fusee.Limit or a signal"
)

RELOAD: Final = "reload"
"""As `RunOutcome.hold`: the turn is discarded as for a hold, but the run is replayed at once."""


class Requeue(msgspec.Struct, frozen=True):
    """The queue that the next run of a chain joins after a delay, without a slot (QU-18)."""

    queue: QueueOptions
    delay_us: int


class RunOutcome(msgspec.Struct, frozen=True):
    """How the code of a run ended."""

    status: Status
    payload: bytes
    called: CodeAction
    """The same end in the form that mismatch messages use."""
    hold: HoldReason | Literal["", "reload"] = ""
    """If set, the run does not end but is held for this reason."""
    next_start: Callable[[], Started] | None = None
    """For continue-as-new: returns the first record of the next run. Called when this run ends."""
    unseen: Collection[int] = ()
    """Signals that a wait has received but the code has not read. The next run inherits those that
    no task reads before the end (CN-8).
    """
    requeue: Requeue | None = None

    @property
    def text(self) -> str:
        """A description of the end, for messages."""
        called = self.called
        where = f" at {called.source}" if called.source else ""
        return f"{called.verb} {called.what}{where}".replace("  ", " ")


class PendingOp(Protocol):
    """An operation the code has called and that has no outcome yet."""

    position: int
    kind: OpKind
    name: str
    due_us: int
    read_only: bool
    cancel_requested: bool


class PendingSleep(PendingOp, Protocol):
    """A pending timer."""

    yields_to: int
    """If not 0, it is a catch-up: only the signals up to this number come before its end."""


class PendingCompletion(PendingOp, Protocol):
    """A pending `ctx.await_completion`."""

    heartbeat_us: int
    """The longest allowed time between two heartbeats of the token's holder, or 0 for any."""


class SignalType(Protocol):
    """The type of value that a wait takes."""

    @property
    def label(self) -> str:
        """The name of the type in messages."""
        ...


class SignalReader(Protocol):
    """A wait for a signal, or a signal handler."""

    @property
    def codec(self) -> SignalType | None:
        """Identifies the expected type. Waits with the same codec can decode the same signals."""
        ...

    def read_signal(self, payload: bytes) -> Any:
        """Decode the value of a signal. Raises `DecodeError`."""
        ...


class Wait(PendingOp, SignalReader, Protocol):
    """A pending wait for a signal."""


class SignalHandlers(Protocol):
    """The signal handlers that the code of a run has registered."""

    @property
    def by_name(self) -> Mapping[str, SignalReader]:
        """The handlers by the name of their signal."""
        ...


class UpdateHandlers(Protocol):
    """The update handlers that the code of a run has registered."""

    @property
    def is_finishing(self) -> bool:
        """Whether the workflow's function has ended, and the run waits for its handlers."""
        ...

    @property
    def is_deferring(self) -> bool:
        """Whether the code leaves new updates to the next run."""
        ...

    def names(self) -> list[str]:
        """Return the names of the updates that have a handler."""
        ...

    def validate(self, name: str, payload: bytes) -> Exception | None:
        """Return the error that refuses an update, or None if the run may accept it."""
        ...

    def accept(self, name: str, update_id: str, payload: bytes) -> None:
        """Record a validated update, and run its handler until the code waits again."""
        ...


class PendingItems(Protocol):
    """The items that the code has written in its present turn: `streams.turn_items.TurnItems`."""

    def add(self, name: str, payload: bytes) -> None:
        """Take the code's next item. Raises `StreamLimitExceeded`."""
        ...

    def pass_condition(self) -> None:
        """Note that a condition is true when the code reaches it."""
        ...

    def check(self, program: Program) -> None:
        """Report a guess about which items are new, at the end of a replay."""
        ...

    def append(self, *, is_end: bool = False) -> None:
        """Append the new items, after the turn's records. `is_end` says that the run ends next."""
        ...


class Program(Protocol):
    """The loaded code of one run."""

    machine: Machine
    ending: RunOutcome | None
    continued_at: str | None
    """The source location of the code's call of `continue_as_new`, if it has made one."""
    is_finishing: bool
    """Whether the main task has ended. Handlers and cleanup tasks may still run."""
    leaves_tasks: bool
    """Whether other tasks were unfinished when `ending` was set."""
    is_cancelling_tasks: bool
    """Whether the code has returned, and the cleanup of the tasks that it has left goes on."""
    cancelled_children: int
    """How many children the code has cancelled that have not ended yet."""
    items: PendingItems | None
    """Set by the turn's first write to a stream. The engine resets it when it records the turn."""
    check_steps: Callable[[], None] | None
    """In a replay without an engine: reports the pending steps that cannot decode their inputs."""
    pending: dict[int, Any]
    """Operations without an outcome, by position: `PendingOp` each."""
    called: list[Any]
    """Operations called since the engine last took this list: `PendingOp` each."""

    def update_due(self, op: PendingOp) -> None:
        """If a sleep ends at a date, set its `due_us` to the group time of that date (TM-6)."""
        ...

    @property
    def cancelled(self) -> Sequence[PendingOp]:
        """Operations whose cancellation the code requested since the last `take_cancelled`."""
        ...

    @property
    def log_lines(self) -> Sequence[Line]:
        """Log lines since the engine last took them."""
        ...

    @property
    def woken(self) -> Sized:
        """Not empty between turns if something outside the journal has woken the code."""
        ...

    @property
    def updates(self) -> UpdateHandlers | None:
        """The update handlers, or None if the code has registered none."""
        ...

    @property
    def signal_handlers(self) -> SignalHandlers | None:
        """The signal handlers, or None if the code has registered none."""
        ...

    @property
    def spoiled(self) -> bool:
        """Whether a query handler has changed the workflow's state. A replay restores it."""
        ...

    def begin(self, input_payload: bytes) -> None:
        """Run the code from its first line until it waits for something."""
        ...

    def deliver(self, arrival: OpResult) -> None:
        """Give one outcome to the code, and run the code until it waits again."""
        ...

    def rest(self) -> CodeAction:
        """Return the code's current state: what it waits for, or that it returned or raised."""
        ...

    def waits_for_shared_object(self) -> bool:
        """Return whether a task waits for a lock, an event or a future that is not the run's."""
        ...

    def condition_sites(self) -> tuple[str, ...]:
        """Return the first few places at which the code waits in `ctx.condition`."""
        ...

    def awaited_children(self) -> list[int]:
        """Return the positions of children, if the code can go on only when one of them ends."""
        ...

    def signature_at(self, position: int) -> CallSignature | None:
        """Return the signature of the step or child that a replayed turn has called, if known."""
        ...

    def awaits_child(self) -> bool:
        """Return whether some task is waiting for the end of a child."""
        ...

    def unfinished_tasks(self) -> str:
        """Describe the tasks beside the main task that have not ended; "" if there are none."""
        ...

    def unseen_signals(self) -> Collection[int]:
        """Return the numbers of the signals that a wait has received and the code has not read."""
        ...

    def take_cancelled(self) -> Sequence[PendingOp]:
        """Return `cancelled` and clear it."""
        ...

    def take_finding(self, finding: Finding) -> None:
        """Add a diagnostic to `log_lines`. An error sets the machine's `mismatch` instead."""
        ...

    def take_log_lines(self) -> list[Line]:
        """Return the lines in `log_lines` and clear it."""
        ...

    def query(self, name: str, payload: bytes) -> bytes:
        """Answer a query from the code's current state. An exception goes to the caller."""
        ...

    def evict(self) -> list[str]:
        """Unwind the code without running its effects; return the names of tasks that refused."""
        ...


class RandomSource(Protocol):
    """The part of `random.Random` that the engine uses."""

    def random(self) -> float:
        """Return a number in [0, 1)."""
        ...
