"""Find the turns that the engine is certain to take next, so that the program gets them at once.

The engine takes one turn at a time, and each would cost a round trip. The proxy therefore sends the
next turns of other ready runs with its own, and each finds its answer when the engine gets to it.
The program cannot take a turn back, so nothing may come between: a run with handlers is left out,
because a signal, an update or a query could.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import JOURNAL_BYTES_ENOUGH
from fusee.engine.program import OpResult
from fusee.record.kinds import OpKind, Outcome

if TYPE_CHECKING:
    from fusee.record.kinds import Completed
    from fusee.sdk.activation import Activation

RUNS_AHEAD_MAX = 32


def next_step_result(activation: Activation) -> OpResult | Completed | None:
    """Return the value of a step if a run without handlers gets it in its next turn."""
    machine, inbox = activation.machine, activation.run_state.inbox
    upcoming: OpResult | Completed | str
    if (history := machine.history) is not None:
        if history.patches or len(history.deliveries) < 2:
            return None  # The answers about patches depend on the turn.
        upcoming = history.deliveries[0]
    elif len(inbox) == len(activation.pending) == 1 and type(inbox[0]) is OpResult:
        upcoming = inbox[0]
    else:
        return None
    op = activation.pending.get(upcoming.position)
    if op is None or op.kind is not OpKind.STEP or upcoming.outcome != Outcome.VALUE:
        return None
    is_enough = machine.size_bytes + len(upcoming.payload) >= JOURNAL_BYTES_ENOUGH
    return None if is_enough and not machine.has_enough else upcoming
