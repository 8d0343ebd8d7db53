"""A few waiting calls probe for a primary, and all continue as soon as one is found."""

from __future__ import annotations

import asyncio

from fusee.client.retry_queue import PAUSE_S_MAX, TRIES_MAX, RetryQueue
from tests.support.aio import LoopAhead, in_loop, in_loop_ahead, spin

COUNT = 10 * TRIES_MAX


class Callers:
    """Calls that try again as soon as they may, until a primary takes them."""

    def __init__(self, standby: RetryQueue) -> None:
        self.are_taken = False
        self.tries = 0
        self._standby = standby
        self.tasks = [asyncio.ensure_future(self._call()) for _ in range(COUNT)]

    async def _call(self) -> None:
        while not self.are_taken:
            self.tries += 1
            await self._standby.wait(self._standby.changes, None)


@in_loop_ahead
async def test_when_those_who_try_do_not_come_back_all_follow(loop: LoopAhead):
    callers = Callers(RetryQueue(loop))
    with loop.stopped_clock():
        for _ in range(5):
            await spin()
            loop.ahead_s += PAUSE_S_MAX
        await spin()
    assert COUNT < callers.tries < 2 * COUNT

    callers.are_taken = True
    for _ in range(2):
        loop.ahead_s += PAUSE_S_MAX
        await spin(2 * COUNT // TRIES_MAX)

    assert all(task.done() for task in callers.tasks)


@in_loop
async def test_a_change_during_a_try_is_not_waited_for():
    standby = RetryQueue(asyncio.get_running_loop())
    before = standby.changes
    standby.retry_all()
    async with asyncio.timeout(0):
        await standby.wait(before, None)


@in_loop
async def test_a_call_whose_time_is_up_waits_no_more():
    loop = asyncio.get_running_loop()
    standby = RetryQueue(loop)
    await standby.wait(standby.changes, loop.time())
