"""The rules for messages between runs on workers, where the two sides are in different batches.

A message takes effect at most once, after its call is committed and not after its receipt. If its
sender is closed from outside before the receipt, it may or may not have arrived.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.model.semantics.links import Links

if TYPE_CHECKING:
    from sim.model.semantics.code import Operation
    from sim.model.semantics.events import Event, Signalled
    from sim.model.semantics.run import RunModel

POLICY_US_MAX: Final = 8_000_000
"""How long a close policy may take to reach a child. The faults of a seed end well before that."""


class WorkerLinks(Links):
    """All operations of a seed in server mode that concern another run."""

    def window(self, op: Operation, receipt: Event) -> range:
        """See `Links.window`. If a reset has copied the call, the original may have been sent."""
        run = next(run for run, one in self._operations if one is op)
        return range(run.original_of(op)[1].called_index, receipt.batch.stop)

    def start_of(self, child: RunModel) -> Operation | None:
        """See `Links.start_of`. It may be a call without a receipt."""
        started = child.started
        for parent, op in self._of_kind("child"):
            # After a reset, two runs of the parent may have made the same call.
            is_same = (parent.key, op.details["id"], op.details["program"]) == (
                started.parent,
                child.workflow_id,
                started.program,
            )
            if is_same and op.link is None and op.end is None and op.called_index < started.index:
                return op
        return super().start_of(child)

    def _may_have_caused(self, op: Operation, event: Event) -> bool:
        if op.end is None:
            return op.called_index < event.index
        return event.index in self.window(op, op.end)

    def _started_child(self, op: Operation) -> RunModel | None:
        if op.link is not None:
            return super()._started_child(op)
        runs = self._by_id.get(op.details["id"], [])
        return next((run for run in runs if not run.previous and self.start_of(run) is op), None)

    def _unexplained(
        self, received: list[tuple[RunModel, Signalled]]
    ) -> list[tuple[RunModel, Signalled]]:
        """Each message without a receipt explains one arrival."""
        left = list(received)
        for _, op in self._of_kind("message"):
            for run, signal in left if op.end is None else ():
                is_same = (run.workflow_id, signal.value) == (op.details["id"], op.details["value"])
                if is_same and self._may_have_caused(op, signal):
                    left.remove((run, signal))
                    break
        return left

    def is_late(self, turn: Event, end: Event) -> bool:
        """See `Links.is_late`."""
        return turn.at_us > end.at_us + POLICY_US_MAX
