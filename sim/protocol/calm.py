"""A group that has come together stays as it is: nobody leaves a view without cause (J14)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.broken import Broken

if TYPE_CHECKING:
    from sim.protocol.member import Member

CALM_NS: Final = 300_000_000
"""Two silences: who is wrongly taken for dead is deposed by then."""


class Calm:
    """Begins when the faults have ended and everybody has everything, in one view.

    That view may still end of what was said before: a wish to leave it is on its way, or counts for
    a silence. The next one has no such excuse.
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
            raise Broken(f"a healthy group goes from views {self._views} to {views} (J14)")
        return now_ns >= self._until_ns
