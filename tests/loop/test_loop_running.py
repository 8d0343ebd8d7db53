"""A run's loop is entered from inside a task of the host's loop, and leaves that task current."""

from __future__ import annotations

import asyncio

from fusee.loop.current_loop import RunningLoop
from tests.support.aio import in_loop
from tests.support.fakes.loop_host import Run


@in_loop
async def test_a_turn_and_an_eviction_see_their_own_task_and_restore_that_of_the_host() -> None:
    host_task = asyncio.current_task()
    seen: list[object] = []

    async def workflow() -> None:
        try:
            seen.append(asyncio.current_task())
            await asyncio.sleep(1)
        finally:
            seen.append(asyncio.current_task())

    run = Run(workflow())
    assert asyncio.current_task() is host_task
    assert run.loop.evict() == []

    assert seen == [run.task, run.task]
    assert asyncio.current_task() is host_task


@in_loop
async def test_a_block_without_a_running_loop_can_run_a_loop_of_its_own() -> None:
    host_loop, host_task = asyncio.get_running_loop(), asyncio.current_task()

    with RunningLoop(None):
        assert asyncio.run(asyncio.sleep(0, "done")) == "done"

    assert (asyncio.get_running_loop(), asyncio.current_task()) == (host_loop, host_task)
