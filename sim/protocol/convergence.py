"""Check that after the faults a group converges within a few views (J12), and stays so (J14)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Collection

    from sim.protocol.member import Member

CALM_NS: Final = 300_000_000
"""Two silences: who is wrongly taken for dead is deposed by then."""
VIEWS_MAX: Final = 10
"""Each of five members may be tried twice. Who is away or has to learn first costs one each."""


class ConvergenceChecker:
    """Counts the views that any member enters after the faults."""

    def __init__(self) -> None:
        self._before = 0

    def begin(self, views: Collection[object]) -> None:
        """The faults have ended, and these views were entered."""
        self._before = len(views)

    def count(self, views: Collection[object]) -> int:
        """Return how many of these are new."""
        count = len(views) - self._before
        if count > VIEWS_MAX:
            raise Violation(f"without a fault the group has gone through {count} views (J12)")
        return count


class StableViewChecker:
    """Checks that the view stays once the faults have stopped and all members have caught up.

    The current view may still end, because an earlier request to leave it may be in transit, or may
    count for one more silence timeout. The next view must stay.
    """

    def __init__(self) -> None:
        self._until_ns = 0
        self._views: list[tuple[int, int]] = []
        self._has_excuse = True

    def has_lasted(self, now_ns: int, members: list[Member]) -> bool:
        """Look at a group that is together; say whether that has been so for long enough."""
        views = [(member.state.epoch, member.state.view) for member in members]
        if len(set(views)) > 1 or any(member.state.is_abdicated for member in members):
            return False
        if self._until_ns and views != self._views and self._has_excuse:
            self._until_ns, self._has_excuse = 0, False
        if not self._until_ns:
            self._until_ns, self._views = now_ns + CALM_NS, views
        if views != self._views:
            raise Violation(f"a healthy group goes from views {self._views} to {views} (J14)")
        return now_ns >= self._until_ns
