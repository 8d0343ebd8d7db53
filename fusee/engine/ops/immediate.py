"""Operations that complete in the turn that calls them, such as `ctx.now()` or a message.

An update is never pending either: the engine does not produce its outcome, the run's own code does.
"""

from fusee.engine.ops.handler import OpHandler
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import PendingOp
lazy from fusee.engine.runs.run_state import RunState


class ImmediateHandler(OpHandler):
    """Rejects every call: the code has the outcome at once, so the operation is never pending."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Fail."""
        raise AssertionError(f"{op.kind.name} is never pending")

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Fail."""
        raise AssertionError(f"{op.kind.name} is never pending")

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Fail."""
        raise AssertionError(f"{op.kind.name} is never pending")

    def blocks_close(self, op: PendingOp) -> bool:
        """Fail."""
        raise AssertionError(f"{op.kind.name} is never pending")

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Fail."""
        raise AssertionError(f"{op.kind.name} is never pending")
