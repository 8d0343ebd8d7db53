"""Failing ten thousand waiters does not block their event loop."""

from __future__ import annotations

import asyncio

from fusee.client.waiters import WOKEN_MAX, fail_in_batches
from tests.support.aio import in_loop


@in_loop
async def test_all_are_told_some_in_each_iteration_and_who_has_an_answer_keeps_it():
    loop = asyncio.get_running_loop()
    waiters = [loop.create_future() for _ in range(3 * WOKEN_MAX)]
    waiters[-1].set_result("answered")
    fail_in_batches(loop, waiters, lambda: RuntimeError("in vain"))
    told = []
    while not all(waiter.done() for waiter in waiters):
        told.append(sum(waiter.done() for waiter in waiters))
        await asyncio.sleep(0)
    assert told == [WOKEN_MAX + 1, 2 * WOKEN_MAX + 1]
    assert waiters[-1].result() == "answered"
    assert all(isinstance(waiter.exception(), RuntimeError) for waiter in waiters[:-1])
