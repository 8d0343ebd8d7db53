"""Operators who wait for other members or a higher format level, and their answers (M-11)."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.log.superblock import Member
    from fusee.vr.replica import Replica


class PendingReconfigs:
    """What one node was asked for; the group decides."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._wished: tuple[Member, ...] = ()
        self._level = 0
        self._waiting: list[Callable[[bool], object]] = []

    def add(
        self, members: tuple[Member, ...], then: Callable[[bool], object], level: int = 0
    ) -> None:
        """Wish for members and a level; `then` hears whether the group has decided on them."""
        if self._replica.wish(members, level):
            self._wished, self._level = members, level
            self._waiting.append(then)
        else:
            then(False)

    def look(self) -> None:
        """After each input: answer who waits if the wish is fulfilled, or gone."""
        state = self._replica.state
        if self._waiting and state.wish is None:
            table = state.table
            self.end(is_done=table.members == self._wished and table.format_level >= self._level)

    def end(self, *, is_done: bool) -> None:
        """Answer everybody who waits."""
        waiting, self._waiting = self._waiting, []
        for then in waiting:
            then(is_done)
