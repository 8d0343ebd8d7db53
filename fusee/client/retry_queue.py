"""Hold the calls that found no primary, and pace their retries.

A retry costs about 50 µs on each of two replicas, and 10,000 calls may wait for a quorum. So after
each pause only the oldest 100 retry. If they come back, the pause doubles. If none comes back, a
primary has taken them, and all others retry. All calls also retry when a role changes (CA-6).
"""

import asyncio
from contextlib import suppress

from fusee.base.errors import Overloaded
from fusee.base.limits import WAITING_CALLS_MAX
from fusee.client.waiters import settle

PAUSE_S_MIN = 0.005
PAUSE_S_MAX = 0.25
"""The longest pause. Retries are needed because a new primary may still be reading the log."""
TRIES_MAX = 100


class RetryQueue:
    """The calls of one replica that are waiting for a primary. Use it on the application's loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.changes = 0
        """How often `retry_all` or `stop` was called."""
        self._loop = loop
        self._waiting: dict[asyncio.Future[None], None] = {}  # In order of arrival.
        self._timer: asyncio.TimerHandle | None = None
        self._pause_s = PAUSE_S_MIN
        self._has_tried = self._has_returned = False
        """Whether calls retried after the last pause, and whether any of them came back."""

    def check_room(self) -> None:
        """Raise `Overloaded` if the queue is full."""
        if len(self._waiting) >= WAITING_CALLS_MAX:
            raise Overloaded("too many calls wait for a primary already; try again later")

    async def wait(self, changes: int, until_s: float | None) -> None:
        """Return when the call should retry, or at the loop time `until_s`.

        `changes` is the counter's value before the last attempt. If it has changed since, this
        returns at once.
        """
        if changes != self.changes:
            return
        turn: asyncio.Future[None] = self._loop.create_future()
        self._waiting[turn] = None
        self._has_returned = True
        if self._timer is None:
            self._timer = self._loop.call_later(self._pause_s, self._on_timer)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(until_s):
                    await turn
        finally:
            self._waiting.pop(turn, None)

    def retry_all(self) -> None:
        """Let all calls retry, in batches, because the primary has changed."""
        self.changes += 1
        if self._timer is not None:
            self._timer.cancel()
        self._reset()
        self._release(len(self._waiting))

    def stop(self) -> None:
        """Wake all calls, because the engine has stopped."""
        self.changes += 1
        for turn in self._waiting:
            if not turn.done():
                turn.set_result(None)

    def _reset(self) -> None:
        self._timer, self._pause_s, self._has_tried = None, PAUSE_S_MIN, False

    def _on_timer(self) -> None:
        if not self._waiting:
            self._reset()
            return
        is_answered = self._has_tried and not self._has_returned
        self._release(len(self._waiting) if is_answered else TRIES_MAX)
        self._has_tried, self._has_returned = True, False
        self._pause_s = min(2 * self._pause_s, PAUSE_S_MAX)
        self._timer = self._loop.call_later(self._pause_s, self._on_timer)

    def _release(self, count: int) -> None:
        turns = [turn for turn, _ in zip(self._waiting, range(count), strict=False)]
        for turn in turns:
            del self._waiting[turn]
        settle(self._loop, turns, _try_again)


def _try_again(turn: asyncio.Future[None]) -> None:
    turn.set_result(None)
