"""Tell an input that a deploy has changed from one that has moved to another position (J-13).

A loop over a set calls one step with the same inputs in each process, but in another order. The
names match the journal, so only the inputs show that the code gets the results of other calls.

Only the positions whose inputs differ take part. A loop that passed "v1" before a deploy and "v2"
after it has recorded both, and passes "v2" at every position of its next replay. That is no move.

A move between finished calls with equal outcomes is only a *reordering*: the code gets the same
results, and every call has been made once.
"""

from __future__ import annotations

import re
from itertools import chain
from typing import TYPE_CHECKING, Final, NamedTuple

from fusee.base.checksum import hash128
from fusee.record.kinds import OpKind

if TYPE_CHECKING:
    from fusee.journal.history import History

_KINDS: Final[dict[int, OpKind]] = {
    OpKind.STEP: OpKind.STEP,
    OpKind.CHILD: OpKind.CHILD,
    OpKind.SEND: OpKind.SEND,
    OpKind.MESSAGE: OpKind.SEND,  # A run can send one signal directly, and the next by its outbox.
}
JAVA_CAPTURES: Final = re.compile(rb'\{"input":\{"captured":"[0-9a-f]{1,16}"\}\}')
"""For a step without an input, the Java SDK of 0.4.0 recorded a digest of its lambda's captures."""


class Callee(NamedTuple):
    """What calls of one name have in common: a step, a child's workflow, or a signal to one run."""

    op: OpKind
    name: str


def callee_of(op: OpKind, name: str, target: str) -> Callee | None:
    """Return the callee of an operation, or None if the code does not choose its input."""
    kind = _KINDS.get(op)
    if kind is None:
        return None
    return Callee(kind, name.removesuffix(f" as {target}") if kind is OpKind.CHILD else name)


class Move(NamedTuple):
    """An input that the journal has at one position, and that the code passes at another."""

    callee: Callee
    recorded_at: int
    passed_at: int


class _Positions:
    """Positions by callee and input. It keeps a digest of each input."""

    __slots__ = ("_by_size",)

    def __init__(self) -> None:
        self._by_size: dict[tuple[Callee, int], dict[bytes, list[int]]] = {}

    def add(self, callee: Callee, data: bytes, position: int) -> None:
        if data:  # A call without arguments has no input that could move.
            by_digest = self._by_size.setdefault((callee, len(data)), {})
            by_digest.setdefault(hash128(data), []).append(position)

    def take(self, callee: Callee, data: bytes) -> int | None:
        by_digest = self._by_size.get((callee, len(data)))
        positions = None if by_digest is None else by_digest.get(hash128(data))
        return positions.pop() if positions else None


class ChangedInputs:
    """The calls of one replay that passed another input than the recorded one.

    It has at most three entries for each position, so the limit of a journal bounds it.
    """

    __slots__ = (
        "_only_passed",
        "_only_recorded",
        "_outcomes",
        "count",
        "first",
        "move",
        "reordering",
    )

    def __init__(self, history: History) -> None:
        """`history` must still have the outcomes of all calls that will be added."""
        finished = chain(
            history.deliveries, history.immediate.values(), history.undelivered.values()
        )
        self._outcomes = {one.position: (one.outcome, one.payload) for one in finished}
        self._only_recorded = _Positions()
        self._only_passed = _Positions()
        self.count = 0
        """How many changes the log should mention."""
        self.first: tuple[Callee, int] | None = None
        """The callee and the position of the first of those."""
        self.move: Move | None = None
        """The first move between two recorded positions that is more than a reordering."""
        self.reordering: Move | None = None

    def add(
        self, callee: Callee, position: int, recorded: bytes, passed: bytes, *, is_expected: bool
    ) -> None:
        """Note a replayed call whose input differs from the recorded one."""
        if not is_expected:
            self.count += 1
            self.first = self.first or (callee, position)
        if (recorded_at := self._only_recorded.take(callee, passed)) is not None:
            self._add_move(Move(callee, recorded_at, position))
        else:
            self._only_passed.add(callee, passed, position)
        if (passed_at := self._only_passed.take(callee, recorded)) is not None:
            self._add_move(Move(callee, position, passed_at))
        else:
            self._only_recorded.add(callee, recorded, position)

    def _add_move(self, move: Move) -> None:
        outcome = self._outcomes.get(move.recorded_at)
        if outcome is not None and outcome == self._outcomes.get(move.passed_at):
            self.reordering = self.reordering or move
        else:
            self.move = self.move or move

    def end_replay(self) -> None:
        """Release the recorded outcomes. Only `repetition` is called from now on."""
        self._outcomes.clear()

    def repetition(self, callee: Callee, position: int, passed: bytes) -> Move | None:
        """Return the move if a new call has a recorded input that the replay has left out."""
        recorded_at = self._only_recorded.take(callee, passed)
        return None if recorded_at is None else Move(callee, recorded_at, position)
