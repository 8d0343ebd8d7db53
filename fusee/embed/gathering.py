"""While many turns wait, several iterations of a primary share a batch (GN-11).

Whatever its size a batch costs each replica a write, two messages and some changes of thread: as
much as twenty steps. Where runs queue for their turns anyway, fewer batches shorten that queue.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.base.clock import Clock

GATHER_NS = 10_000_000
"""No later than this behind the last one an iteration ends with a flush, whatever waits."""


class Gathering:
    """Says at the end of each iteration whether its groups wait for those of the next."""

    __slots__ = ("_flushed_ns", "_monotonic_ns", "_turns")

    def __init__(self, clock: Clock) -> None:
        self._monotonic_ns = clock.monotonic_ns
        self._flushed_ns = clock.monotonic_ns()
        self._turns = 0

    def goes_on(self, turns: int, turns_ahead: int) -> bool:
        """Return whether to leave out a flush, after so many turns and before so many more.

        Twice as many must be ahead as were gathered: they keep the engine at work during the
        commit, and a run waits less for its batch than it will for its next turn.
        """
        now_ns = self._monotonic_ns()
        self._turns += turns
        if turns_ahead > 2 * self._turns and now_ns - self._flushed_ns < GATHER_NS:
            return True
        self._turns, self._flushed_ns = 0, now_ns
        return False
