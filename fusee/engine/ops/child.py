"""Children, and the messages that a run sends through its outbox.

The outbox delivers these operations from their records (OB-1), so their handlers start nothing.
"""

from typing import Any, cast

from fusee.engine.ops.handler import OpHandler
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import PendingOp
lazy from fusee.engine.runs.run_state import RunState


class ChildHandler(OpHandler):
    """A child ends with the result of another run."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Do nothing: the outbox starts the child."""

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Fail."""
        raise AssertionError("a child has no timer")

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Do nothing: the code has recorded the cancellation as a message of its own (CH-2)."""

    def blocks_close(self, op: PendingOp) -> bool:
        """Return whether the child was cancelled: its parent waits for it to clean up (CH-2)."""
        return op.cancel_requested and cast("Any", op).on_cancel == "wait"

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return True: the child's result loads the run again."""
        return True


class QueuedMessageHandler(OpHandler):
    """A signal or a cancellation in the outbox ends with its receipt."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Do nothing: the outbox delivers the message."""

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Fail."""
        raise AssertionError("a message has no timer")

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Do nothing: a recorded message cannot be taken back."""

    def blocks_close(self, op: PendingOp) -> bool:
        """Return False: a run waits for its outbox, but need not see the receipts (OB-3)."""
        return False

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return False: only an active run's outbox is resumed after a restart."""
        return False
