"""The interface between the engine and one kind of operation."""

from abc import ABC, abstractmethod

lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import PendingOp
lazy from fusee.engine.runs.run_state import RunState


class OpHandler(ABC):
    """What the engine does with the pending operations of one `OpKind`.

    No method has a default. A default that suits today's kinds would be silently wrong for the
    next one, so each handler answers every question itself.
    """

    @abstractmethod
    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Start an operation that the code has just called, or that replay left pending.

        `ticket` covers its `Scheduled` record. An effect outside the engine must wait for it.
        """

    @abstractmethod
    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Handle the operation's timer, which has become due."""

    @abstractmethod
    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Stop an operation that the code has cancelled, or that a failed run leaves behind."""

    @abstractmethod
    def blocks_close(self, op: PendingOp) -> bool:
        """Return whether a run whose code has ended must wait for this operation's outcome."""

    @abstractmethod
    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return whether the operation still gets its outcome if the run leaves memory now."""
