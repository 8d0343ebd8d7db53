"""Calls that found no primary who answers: a few of them try again, for all that wait.

    lost ──> wait ──a pause──> a hundred try ──> lost again ──> wait, longer
                                    └── none of them is back: a primary has taken them ──┐
             another replica leads ──────────────────────────────────────────────────────┴─> all go

A try costs both its replicas some 50 µs, and ten thousand may wait until a quorum is back (CA-6).
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from fusee.base.errors import Overloaded
from fusee.base.limits import WAITING_CALLS_MAX
from fusee.client.waiters import settle

PAUSE_S_MIN = 0.005
PAUSE_S_MAX = 0.25
"""A primary-to-be may still read what it inherits: it is asked again after a growing pause."""
TRIES_MAX = 100


class RetryQueue:
    """Where the calls of one replica wait for a primary. Lives on the application's loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.changes = 0
        """How often it was time for everybody to try again."""
        self._loop = loop
        self._waiting: dict[asyncio.Future[None], None] = {}  # In the order in which they came.
        self._timer: asyncio.TimerHandle | None = None
        self._pause_s = PAUSE_S_MIN
        self._has_tried = self._is_lost = False
        """Some have tried since the last pause; somebody has come back from that."""

    def check_room(self) -> None:
        """Raise `Overloaded` if too many wait already."""
        if len(self._waiting) >= WAITING_CALLS_MAX:
            raise Overloaded("too many calls wait for a primary already; try again later")

    async def wait(self, changes: int, until_s: float | None) -> None:
        """Return when a call is to try again, or its time is up.

        `changes` is what there were when it tried: what has come since is not waited for.
        """
        if changes != self.changes:
            return
        turn: asyncio.Future[None] = self._loop.create_future()
        self._waiting[turn] = None
        self._is_lost = True
        if self._timer is None:
            self._timer = self._loop.call_later(self._pause_s, self._look)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(until_s):
                    await turn
        finally:
            self._waiting.pop(turn, None)

    def change(self) -> None:
        """Another replica leads, or nobody: all try again, some in each iteration."""
        self.changes += 1
        if self._timer is not None:
            self._timer.cancel()
        self._begin_anew()
        self._let_go(len(self._waiting))

    def stop(self) -> None:
        """There is nothing to wait for any more."""
        self.changes += 1
        for turn in self._waiting:
            if not turn.done():
                turn.set_result(None)

    def _begin_anew(self) -> None:
        self._timer, self._pause_s, self._has_tried = None, PAUSE_S_MIN, False

    def _look(self) -> None:
        if not self._waiting:
            self._begin_anew()
            return
        is_heard = self._has_tried and not self._is_lost
        self._let_go(len(self._waiting) if is_heard else TRIES_MAX)
        self._has_tried, self._is_lost = True, False
        self._pause_s = min(2 * self._pause_s, PAUSE_S_MAX)
        self._timer = self._loop.call_later(self._pause_s, self._look)

    def _let_go(self, count: int) -> None:
        turns = [turn for turn, _ in zip(self._waiting, range(count), strict=False)]
        for turn in turns:
            del self._waiting[turn]
        settle(self._loop, turns, _try_again)


def _try_again(turn: asyncio.Future[None]) -> None:
    turn.set_result(None)
