"""Tell the program how an operation has really ended after its cancellation, as `Op.outcome` does.

A wait for that takes no position. A replay delivers the operation's outcome in the recorded order,
and so ends the wait in the same turn.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from fusee.host.messages import events, terms
from fusee.host.values import error_of, raw_of
from fusee.loop.tasks import WorkflowFuture
from fusee.record.kinds import OP_TRAITS
lazy from fusee.host.messages.commands import AwaitOutcome
lazy from fusee.loop.workflow_loop import WorkflowLoop
lazy from fusee.sdk.op import Op


class Outcomes:
    """The cancelled operations of one loaded run. Its journal bounds their number."""

    def __init__(self, loop: WorkflowLoop, deliver: Callable[[events.Result, int], None]) -> None:
        self._loop = loop
        self._deliver = deliver
        """Takes a result, and the position of the cancelled operation."""
        self._cancelled: dict[int, Op[Any]] = {}
        self._waits: set[int] = set()
        self._reviewed: set[int] = set()
        """The positions about whose error's classes the program has been asked."""

    def keep(self, operation: int, op: Op[Any]) -> None:
        """Keep a cancelled operation if the journal will record its outcome."""
        if OP_TRAITS[op.kind].has_effects and not op.read_only:
            self._cancelled[operation] = op

    def begin_wait(self, command: AwaitOutcome) -> None:
        """Deliver a result for the command once its operation has ended."""
        op: Any = self._cancelled.get(command.operation)
        waiter: WorkflowFuture[None] = WorkflowFuture(self._loop)
        waiter.add_done_callback(partial(self._end_wait, command.id, op))
        self._waits.add(command.id)
        if op is not None and op.cancelled() and op._late is None:
            op._waiters = (*op._waiters, waiter)
        else:
            waiter.set_result(None)

    def cancel_wait(self, wait: int) -> None:
        """Deliver no result for a wait. Any other ID has no effect."""
        self._waits.discard(wait)

    def close(self) -> None:
        """Drop the operations, which keep the program from dropping the run's functions."""
        self._cancelled.clear()
        self._waits.clear()

    def _end_wait(self, wait: int, op: Any, _waiter: object) -> None:
        if wait not in self._waits:
            return
        self._waits.remove(wait)
        if op is None:
            error = terms.Error("StepCancelled", "the operation was cancelled, and has no outcome")
            self._deliver(events.Result(wait, error=error), 0)
            return
        if op.cancelled():
            has_failed, value = op._late
        else:  # It had just ended when the command `cancel` came.
            has_failed, value = op.exception() is not None, op.exception() or op.result()
        event = events.Result(wait)
        if has_failed:
            event.error, event.asks_classes = error_of(value), op.position not in self._reviewed
            self._reviewed.add(op.position)
        else:
            event.value = raw_of(value)
        self._deliver(event, op.position)
