"""Warn about a sleep, a wait or a completion that the workflow does not await.

asyncio warns about a coroutine that is never awaited, but an operation is a future, and neither
type checkers nor event loops warn about those. The workflow would continue without its delay or its
approval.

Code that will await an operation keeps a reference to it. So an operation that only the engine
refers to at the end of a turn has been forgotten. Steps are not checked, because they run anyway.
"""

import sys
from typing import Any

from fusee.journal.texts import operation_text
from fusee.record.kinds import OpKind
from fusee.sdk.source import call_place, place_text
lazy from fusee.loop.workflow_loop import WorkflowLoop
lazy from fusee.sdk.op import Op

_CALLS = {
    OpKind.SLEEP: "ctx.sleep(...)",
    OpKind.WAIT: "ctx.wait_for(...)",
    OpKind.COMPLETION: "ctx.await_completion(...)",
}


class TrackedOp:
    """A sleep, a wait or a completion that the code has created in the current turn."""

    __slots__ = ("_op", "_place")

    def __init__(self, op: Op[Any]) -> None:
        self._op = op
        self._place = call_place()

    def references(self) -> int:
        """Return the operation's reference count."""
        return sys.getrefcount(self._op)

    def warning(self) -> str:
        """Return the warning at the end of the turn, or "" if the code may still await it."""
        op: Any = self._op
        if op.done() or op._callbacks or op._had_waiter:
            return ""
        del op
        if self.references() > _REFERENCES:
            return ""
        kind, name = self._op.kind, self._op.name
        return (
            f"{operation_text(kind, name)} at {place_text(self._place)} was not awaited, so the"
            f" workflow continues without waiting; write `await {_CALLS[kind]}`"
        )


def track_op(loop: WorkflowLoop, op: Op[Any]) -> None:
    """Add an operation to the loop's list of errors, which is checked at the end of the turn.

    Consecutive operations share one entry, because the list has a limited length.
    """
    latest: list[TrackedOp] | None = loop.errors[-1].get("begun") if loop.errors else None
    if latest is None:
        loop.add_error({"begun": [TrackedOp(op)]})
    else:
        latest.append(TrackedOp(op))


def _count_engine_references() -> int:
    """Return the reference count of an operation that only the engine refers to."""
    op: Any = object()
    pending, called, begun = {1: op}, [op], TrackedOp(op)
    del op
    assert len(pending) == len(called)
    return begun.references()


_REFERENCES = _count_engine_references()
