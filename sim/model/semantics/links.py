"""The rules for what one run does to another: signals, cancellations and children.

The two sides of a message are in one batch, in any order. So these rules apply to the finished
models of all runs, and accept any state that the receiver had during that batch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.model.semantics.chains import (
    chain_of,
    message_refusal,
    newest_at,
    result_at,
    start_refusal,
)
from sim.model.semantics.events import about, require

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from sim.model.semantics.code import Operation
    from sim.model.semantics.events import Event, Finished, Signalled
    from sim.model.semantics.run import RunModel


def _has_copied_cancellation(parent: RunModel, call: Operation) -> bool:
    """Return whether a reset has copied the receipt of a cancellation of this child."""
    return any(
        op.kind == "cancel" and op.details["child"] is call and op.end and op.end.is_copy
        for op in parent.operations.values()
    )


class Links:
    """All operations of a seed that concern another run."""

    def __init__(
        self,
        by_id: dict[str, list[RunModel]],
        may_be_deleted: Callable[[str, int], bool],
        is_superseded: Callable[[RunModel, int], bool],
    ) -> None:
        self._may_be_deleted = may_be_deleted
        self._is_superseded = is_superseded
        self._by_id = by_id
        self._operations = [
            (run, op)
            for runs in by_id.values()
            for run in runs
            for op in run.operations.values()
            if op.kind in ("message", "cancel", "child")
        ]

    def _of_kind(self, kind: str) -> Iterator[tuple[RunModel, Operation]]:
        return ((run, op) for run, op in self._operations if op.kind == kind)

    def _child_of(self, op: Operation) -> RunModel | None:
        """Return the run to which a call of `ctx.child` is linked."""
        if op.link is None:
            return None
        runs = self._by_id.get(op.details["id"], [])
        require(op.link.ordinal <= len(runs), f"the run of {op.name} does not exist")
        return runs[op.link.ordinal - 1]

    def children(self) -> Iterator[tuple[RunModel, Operation, RunModel]]:
        """Yield each call that has started a run, between its parent and that run."""
        for parent, op in self._of_kind("child"):
            if op.link and op.link.is_new and not op.link.is_copy and (run := self._child_of(op)):
                yield parent, op, run

    def window(self, op: Operation, receipt: Event) -> range:
        """Return the indexes at which the message of an operation may have taken effect."""
        return receipt.batch

    def _may_have_caused(self, op: Operation, event: Event) -> bool:
        return op.end is not None and op.end.index in event.batch

    def _started_child(self, op: Operation) -> RunModel | None:
        return self._child_of(op) if op.link and op.link.is_new else None

    def _unexplained(
        self, received: list[tuple[RunModel, Signalled]]
    ) -> list[tuple[RunModel, Signalled]]:
        """Return the signals that no run has sent, given those that have no receipt."""
        return received

    def is_late(self, turn: Event, end: Event) -> bool:
        """Return whether a child takes a turn when its parent's end should have reached it."""
        return turn.index > end.batch[-1]

    # ------------------------------------------------------------ the causes of events

    def start_of(self, child: RunModel) -> Operation | None:
        """Return the call of `ctx.child` that started a run."""
        calls = (op for _, op in self._of_kind("child") if op.link and op.link.is_new)
        return next((op for op in calls if self._child_of(op) is child), None)

    def caller_of(self, op: Operation) -> RunModel:
        """Return the run that has an operation."""
        return next(run for run, one in self._operations if one is op)

    def is_cancelled_by_run(self, run: RunModel, event: Event) -> bool:
        """Return whether a cancellation that a run has sent explains an event."""
        return any(
            op.details["id"] == run.workflow_id and self._may_have_caused(op, event)
            for _, op in self._of_kind("cancel")
        )

    def is_closed_by_policy(self, run: RunModel, event: Event, policy: str) -> bool:
        """Return whether the end of the run's parent explains an event."""
        for parent, op in self._of_kind("child"):
            if op.details["close_policy"] == policy and self._started_child(op) in chain_of(run):
                return any(end.index <= event.batch[-1] for end in parent.ends_of_link(op))
        return False

    # ------------------------------------------------------------ the effects of operations

    def check(self, received: list[tuple[RunModel, Signalled]]) -> None:
        """Check every operation. `received` are the signals that runs have got from other runs."""
        for run, op in self._operations:
            if op.end is not None and not op.end.is_copy:
                with about(op.end):
                    if op.kind == "child":
                        self._check_child_outcome(run, op, op.end)
                    else:
                        self._check_message(run, op, op.end, received)
            if op.link is not None and not op.link.is_copy:
                with about(op.link):
                    self._check_link(run, op)
        unexplained = [signal for _, signal in self._unexplained(received)]
        require(not unexplained, f"no run has sent {unexplained}")

    def _check_message(
        self,
        sender: RunModel,
        op: Operation,
        end: Finished,
        received: list[tuple[RunModel, Signalled]],
    ) -> None:
        """A message that succeeds arrives once, within its window. No other one does."""
        runs, error = self._by_id.get(op.details["id"], []), end.result.error
        call: Operation | None = op.details["child"]
        if call is not None:
            child = self._child_of(call)
            if child is None or (op.kind == "cancel" and call.link and not call.link.is_new):
                expected = call.end.result.error if call.end and op.kind == "message" else ""
                require(error == expected, f"the message should end with {expected!r}")
                return
            runs = chain_of(child)
        window = self.window(op, end)
        errors = {message_refusal(newest_at(runs, index), index) for index in window}
        if self._may_be_deleted(op.details["id"], end.batch[-1]):
            errors.add("RunNotFound")
        if op.kind == "cancel":
            require(error in errors or (call and not error), f"it should end with one of {errors}")
            receivers = {newest_at(runs, index) for index in window}
            is_cancelled = any(one and one.control.cancellation(end.batch[-1]) for one in receivers)
            require(is_cancelled or errors != {""}, "the receiver is not cancelled")
            return
        for index in window:
            receiver = newest_at(runs, index)
            if receiver and receiver.ended_index and receiver.ended_index <= index:
                errors.add("WorkflowFinished")  # No code is left that could read the signal.
        require(error in errors, f"the message should end with one of {errors}")
        # After a reset, the same instruction may send the same value again in this batch.
        callers = sender, sender.original_of(op)[0]
        ids = sender.key_of(op.position), *(f"{one.key}/{op.position}" for one in callers)
        arrivals = [
            (run, signal)
            for run, signal in received
            if run in runs
            and signal.value == op.details["value"]
            and signal.index in window
            and signal.signal_id in ids
        ]
        require(len(arrivals) == (not error), f"the message arrives as {[s for _, s in arrivals]}")
        if arrivals:
            received.remove(arrivals[0])

    def _refusals(self, parent: RunModel, op: Operation, event: Event) -> set[str]:
        """Return what the ID policy of a child's start may have said before a receipt."""
        if op.details["id"] == parent.workflow_id:
            return {"AlreadyRunning"}
        runs = self._by_id.get(op.details["id"], [])
        states = ((newest_at(runs, index), index) for index in self.window(op, event))
        return {
            start_refusal(run, run.status_at(index) if run else "", op.details, parent)
            for run, index in states
        }

    def _has_started_deleted_run(self, parent: RunModel, op: Operation, end: Finished) -> bool:
        """Return whether a start has lost its receipt, and its run may be gone at the repeat."""
        call = parent.original_of(op)[0].key, op.position
        starts = (run.started for run in self._by_id.get(op.details["id"], []))
        has_started = any((one.parent, one.parent_position) == call for one in starts)
        return has_started and self._may_be_deleted(op.details["id"], end.batch[-1])

    def _check_child_outcome(self, parent: RunModel, op: Operation, end: Finished) -> None:
        child = self._child_of(op)
        if child is None:
            refusals = self._refusals(parent, op, end) - {""}
            if self._has_started_deleted_run(parent, op, end):
                refusals.add("AlreadyFinished")
            if _has_copied_cancellation(parent, op):
                refusals = {"StepCancelled"}
            require(end.result.error in refusals, f"the start can only fail with {refusals}")
            return
        assert op.link is not None
        if op.is_cancel_requested and not op.link.is_new and end.result.error == "StepCancelled":
            return  # The parent stops waiting for a run that it did not start.
        is_gone = self._may_be_deleted(child.workflow_id, end.batch[-1])
        if is_gone and parent.reset and end.result.error == "RunNotFound":
            return  # A reset has made the parent wait again for a child that was deleted.
        chain = (
            run for run in chain_of(child) if not self._is_superseded(run, parent.started.index)
        )
        results = [result_at(run, end.batch[-1]) for run in chain]
        require(end.result in results, f"the child has only the results {results}")

    def _check_link(self, parent: RunModel, op: Operation) -> None:
        child, link = self._child_of(op), op.link
        assert child is not None
        assert link is not None
        require(not _has_copied_cancellation(parent, op), "the call was cancelled before the reset")
        if not link.is_new:
            require("existing" in self._refusals(parent, op, link), "the call should start a run")
            return
        require(child.started.first_program == op.details["program"], "the child has another input")
