"""Operators who wait for other members or a higher format level, and their answers (M-11)."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.log.superblock import Member
    from fusee.vr.replica import Replica


class PendingReconfigs:
    """Tracks the reconfiguration that operators wait for, until the group commits it (M-11)."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._wished: tuple[Member, ...] = ()
        self._level = 0
        self._waiting: list[Callable[[bool], object]] = []

    def add(
        self, members: tuple[Member, ...], then: Callable[[bool], object], level: int = 0
    ) -> None:
        """Request a member table and format level. `then` receives whether they were committed."""
        if self._replica.wish(members, level):
            self._wished, self._level = members, level
            self._waiting.append(then)
        else:
            then(False)

    def look(self) -> None:
        """Answer the waiters if the change was committed or abandoned."""
        state = self._replica.state
        if self._waiting and state.wish is None:
            table = state.table
            self.end(is_done=table.members == self._wished and table.format_level >= self._level)

    def end(self, *, is_done: bool) -> None:
        """Answer all waiters."""
        waiting, self._waiting = self._waiting, []
        for then in waiting:
            then(is_done)
