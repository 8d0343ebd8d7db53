"""Find the operations that have failed although no code awaits them.

The code can no longer await an operation once it has dropped the handle, or has returned. asyncio
reports a dropped handle, but also that of a race's loser, so this module decides which reports
count. It refers to handles weakly, because their errors keep frames of the code alive.
"""

from typing import Any
from weakref import ref

from fusee.base.errors import (
    WorkflowCancelled,
    WorkflowFailed,
    WorkflowTerminated,
    WorkflowTimedOut,
)
from fusee.journal.texts import operation_text
from fusee.record.kinds import OpKind
from fusee.sdk.op import Op, StepOp
from fusee.sdk.ops.children import Child
lazy from fusee.sdk.discarded_steps import is_discarded

_CHILD_ENDS = WorkflowFailed, WorkflowCancelled, WorkflowTerminated, WorkflowTimedOut


class UnawaitedFailures:
    """The failed operations of one run."""

    __slots__ = ("_dropped", "_excused", "_module", "_spared", "_unread")

    def __init__(self, module: str) -> None:
        self._module = module
        self._unread: dict[int, tuple[ref[Any], int]] = {}
        """By position: each handle that had no waiter, and the run's position at its failure."""
        self._dropped: list[Any] = []
        self._spared: set[int] = set()
        """The failures that an older run has recorded already. They hold no run (DG-6)."""
        self._excused = 0
        """The code has got an error, which may keep it from awaiting the calls up to here."""

    def close(self) -> None:
        """Drop the handles, which refer to the activation."""
        self._dropped.clear()

    def note(self, op: Op[Any], run_position: int, *, is_awaited: bool) -> None:
        """Note that an operation has failed."""
        if is_awaited:
            self._excused = run_position
        else:
            self._unread[op.position] = ref(op), run_position
            if op.owner.machine.replaying and op.owner.machine.policy.spares_replays:
                self._spared.add(op.position)

    def without_dropped(self, errors: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return a loop's errors without asyncio's reports of operations, which `take` judges."""
        others: list[dict[str, Any]] = []
        for error in errors:
            op: Any = error.get("future")
            if not issubclass(op.__class__, Op):
                others.append(error)
            elif self._unread.pop(op.position, None):
                self._dropped.append(op)
        return others

    def take(self, *, has_returned: bool) -> list[dict[str, Any]]:
        """Return the failures that no code can await any more, in the form of a loop's errors."""
        lost, self._dropped = self._dropped, []
        if not (lost or has_returned):
            return []
        for position, (handle, failed_at) in list(self._unread.items()):
            op = handle()
            if op is None or not op._log_traceback:  # The code has read the error.
                self._excused = max(self._excused, failed_at)
            elif has_returned:
                lost.append(op)
            else:
                continue
            del self._unread[position]
        return [
            {
                "message": f"the error of {operation_text(op.kind, op.name)} was never retrieved",
                "exception": op.exception(),
                "is_expected": op.position in self._spared or _is_released(op, self._module),
            }
            for op in lost
            # `Child.started` is a message, and itself reads the child's refusal.
            if not op._had_waiter and (op.position > self._excused or op.kind is OpKind.SEND)
        ]


def _is_released(op: Op[Any], module: str) -> bool:
    """Return whether the code has said that it does not need an operation's outcome."""
    if isinstance(op, Child):  # A refused start is another matter: its work is not done.
        return op._names_policy and isinstance(op.exception(), _CHILD_ENDS)  # pyright: ignore[reportPrivateUsage]
    return isinstance(op, StepOp) and is_discarded(
        {op.name, op.spec.name}, (module, op.spec.fn.__module__)
    )
