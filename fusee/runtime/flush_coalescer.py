"""Let several iterations share a batch while many turns wait (GN-11).

Whatever its size, a batch costs a write, and in a group two messages and some changes of thread on
each replica: as much as ten to twenty steps. When runs queue for their turns anyway, fewer batches
shorten that queue.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.base.clock import Clock

GATHER_NS = 10_000_000
"""No later than this behind the last one an iteration ends with a flush, whatever waits."""


class FlushCoalescer:
    """Says at the end of each iteration whether its groups wait for those of the next."""

    __slots__ = ("_flushed_ns", "_monotonic_ns", "turns")

    def __init__(self, clock: Clock) -> None:
        self._monotonic_ns = clock.monotonic_ns
        self._flushed_ns = clock.monotonic_ns()
        self.turns = 0
        """How many turns wait for the next flush."""

    def goes_on(self, turns: int, turns_ahead: int) -> bool:
        """Return whether to leave out a flush, after so many turns and before so many more.

        Twice as many must be ahead as were gathered: they keep the engine at work during the
        commit, and a run waits less for its batch than it will for its next turn.
        """
        now_ns = self._monotonic_ns()
        self.turns += turns
        if turns_ahead > 2 * self.turns and now_ns - self._flushed_ns < GATHER_NS:
            return True
        self.turns, self._flushed_ns = 0, now_ns
        return False
