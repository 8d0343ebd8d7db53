"""Sleeps: `ctx.sleep`, and the timers that workflow code sets through asyncio."""

from typing import cast

from fusee.engine.ops.handler import OpHandler
from fusee.engine.program import OpResult, PendingOp, PendingSleep
from fusee.engine.turns.inbox import drop_from_inbox
from fusee.record.kinds import Outcome
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState


class SleepHandler(OpHandler):
    """A sleep is a timer, and its outcome is None."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Arm the timer. It fires at once if it is overdue."""
        if cast("PendingSleep", op).yields_to:
            run.inbox.insert(0, OpResult(op.position, Outcome.VALUE))
            core.queue(run)
            return
        if core.corrections.entries and run.program is not None:
            run.program.update_due(op)
        if op.due_us:
            core.arm_timer(run, op.position, op.due_us)

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """End the sleep, unless a correction of group time has moved its end (TM-6)."""
        if core.corrections.entries and run.program is not None:
            run.program.update_due(op)
            if op.due_us > core.log.recent_us:
                core.arm_timer(run, op.position, op.due_us)
                return
        run.inbox.append(OpResult(op.position, Outcome.VALUE))
        core.queue(run)

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Disarm the timer, and drop an outcome that the code has not received yet."""
        core.disarm_timer(run, op.position)
        drop_from_inbox(core, run, op.position)

    def blocks_close(self, op: PendingOp) -> bool:
        """Return False: a sleep has no effects."""
        return False

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return whether the timer is armed: the `Parked` record keeps its due time."""
        return op.position in run.timers
