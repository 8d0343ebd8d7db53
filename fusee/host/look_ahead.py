"""Find the turns that the program can take before the engine gets to them.

The engine takes one turn at a time, and each would cost a round trip. Two things save it:

- An attempt offers the program an *early turn*: as soon as the function has returned, the program
  gives the value to the run's code, and sends the commands together with the attempt's end.
- The proxy sends the next turns of other ready runs together with its own.

The program cannot take a turn back. If something else comes first, such as a cancellation, the run
is therefore replayed. A run with handlers is left out, because its messages would often do that.
"""

from __future__ import annotations

from msgspec import Struct

from fusee.base.limits import JOURNAL_BYTES_ENOUGH, OPERATIONS_ENOUGH, PAYLOAD_BYTES_MAX
from fusee.engine.program import OpResult
from fusee.record.kinds import Completed, OpKind, Outcome
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.host.codecs import RawCodec
lazy from fusee.host.messages.incoming import Commands
lazy from fusee.sdk.activation import Activation

RUNS_AHEAD_MAX = 32
_EARLY_BYTES_MAX = JOURNAL_BYTES_ENOUGH - PAYLOAD_BYTES_MAX
"""In a smaller journal, no result can change `should_continue`."""
_STEP = OpKind.STEP


class Offer(Struct, gc=False):
    """One attempt's offer of an early turn."""

    operation: int
    now_us: int
    answer: Commands | None = None
    """Set if the program has taken that turn."""
    counts: bool = False
    """Whether the engine has got this attempt's value. The step's value may instead be that of
    a later attempt, or one that a deposed primary has forwarded (LD-7)."""


def awaits_only(activation: Activation, task: StepTask) -> bool:
    """Return whether an attempt's value would give a run without handlers an ordinary next turn."""
    machine, op = activation.machine, activation.pending.get(task.position)
    if op is None or op.kind is not _STEP or op.cancel_requested:
        return False
    if len(activation.pending) > 1 or activation.run_state.inbox or machine.history is not None:
        return False
    if task.timeout_s or task.call.options.heartbeat_s:
        return False  # The next attempt could begin before this one ends.
    return machine.position < OPERATIONS_ENOUGH and machine.size_bytes < _EARLY_BYTES_MAX


def next_step_result(activation: Activation, codec: RawCodec) -> OpResult | Completed | None:
    """Return the value of a step if a run without handlers gets it in its next turn."""
    machine, inbox = activation.machine, activation.run_state.inbox
    upcoming: OpResult | Completed
    if (history := machine.history) is not None:
        if history.patches or len(history.deliveries) < 2:
            return None  # The answers about patches depend on the turn.
        upcoming = history.deliveries[0]
    elif len(inbox) == len(activation.pending) == 1 and type(first := inbox[0]) is OpResult:
        upcoming = first
    else:
        return None
    op = activation.pending.get(upcoming.position)
    if op is None or op.kind is not OpKind.STEP or upcoming.outcome != Outcome.VALUE:
        return None
    if codec.has_tag_key(upcoming.payload):
        return None  # Its codec may change or refuse it.
    is_enough = machine.size_bytes + len(upcoming.payload) >= JOURNAL_BYTES_ENOUGH
    return None if is_enough and not machine.has_enough else upcoming
