"""A sleep or a wait that nobody awaits does nothing, and is told of.

asyncio warns of a coroutine that was never awaited. An operation is a future, of which neither a
type checker nor an event loop says a word: the code would go on without its ten minutes, or
without the approval.

Whoever awaits an operation holds it. One that only the engine still holds when the turn ends is
forgotten. Steps are not looked at: they have their effect all the same.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

from fusee.journal.texts import operation_text
from fusee.record.kinds import OpKind
from fusee.sdk.source import call_place, place_text

if TYPE_CHECKING:
    from fusee.sdk.op import Op

_CALLS = {OpKind.SLEEP: "ctx.sleep(...)", OpKind.WAIT: "ctx.wait_for(...)"}


class Begun:
    """A sleep or a wait that the code has called in this turn."""

    __slots__ = ("_op", "_place")

    def __init__(self, op: Op[Any]) -> None:
        self._op = op
        self._place = call_place()

    def references(self) -> int:
        """Count who holds the operation."""
        return sys.getrefcount(self._op)

    def complaint(self) -> str:
        """Return what there is to say when the turn ends, "" where the code still waits."""
        op: Any = self._op
        if op.done() or op._callbacks:
            return ""
        del op
        if self.references() > _REFERENCES:
            return ""
        kind, name = self._op.kind, self._op.name
        return (
            f"{operation_text(kind, name)} at {place_text(self._place)} was not awaited, and the"
            f" code goes on at once; write `await {_CALLS[kind]}`"
        )


def note_begun(errors: list[dict[str, Any]], op: Op[Any]) -> None:
    """Add an operation to what is looked at when the turn ends: the errors that nobody awaits.

    All of them as one: errors are told up to a number.
    """
    latest: list[Begun] | None = errors[-1].get("begun") if errors else None
    if latest is None:
        errors.append({"begun": [Begun(op)]})
    else:
        latest.append(Begun(op))


def _of_the_engine() -> int:
    """Count who holds an operation of which the code has let go."""
    op: Any = object()
    pending, called, begun = {1: op}, [op], Begun(op)
    del op
    assert len(pending) == len(called)
    return begun.references()


_REFERENCES = _of_the_engine()
