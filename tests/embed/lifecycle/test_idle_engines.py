"""An idle engine parks its waiting runs."""

from __future__ import annotations

import asyncio
import gc

import pytest

from fusee import Context, Signal, workflow
from fusee.embed.engine import Engine
from fusee.engine.residency.park import LOADING_MAX
from fusee.engine.runs.lifecycle import is_loading
from fusee.engine.runs.run_state import RunState
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_memory_backend
from fusee.runtime.tick_scheduler import DELAY_S
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop, until
from tests.support.fakes.held_writes import SlowDisk
from tests.support.memory_worlds import ManualClock, opened

word: Signal[str] = Signal[str]("word")


@workflow
async def listens(ctx: Context) -> str:
    return await ctx.wait_for(word)


@workflow
async def returns(ctx: Context) -> None:
    return None


IMPATIENT = Environment(park_after_s=0.0)


async def is_left(engine: Engine) -> None:
    """Return once no open run is in memory."""
    await until(lambda: not engine.runtime.core.table.open_runs())


@in_loop
async def test_a_run_that_was_only_described_leaves_memory_again() -> None:
    async with Engine(open_memory_backend, Registry([listens]), environment=IMPATIENT) as engine:
        run = await engine.start(listens, "a")
        await is_left(engine)
        await run.describe()
        assert engine.runtime.core.table.open_runs()
        await is_left(engine)


@in_loop
async def test_a_run_leaves_memory_though_a_search_has_fed_the_store() -> None:
    registry = Registry([listens, returns])
    async with Engine(open_memory_backend, registry, environment=IMPATIENT) as engine:
        await engine.run(returns, "first")
        await asyncio.sleep(2 * DELAY_S)  # The scan for that run ends.
        await engine.start(listens, "a")
        assert await engine.count() == 2
        await is_left(engine)


def runs_in_memory() -> list[RunState]:
    return [one for one in gc.get_objects() if type(one) is RunState]


@in_loop
async def test_who_waits_for_the_end_of_a_run_does_not_keep_it_in_memory() -> None:
    others = runs_in_memory()  # Of tests whose code refuses to leave.
    async with Engine(open_memory_backend, Registry([listens]), environment=IMPATIENT) as engine:
        waiting = asyncio.create_task(engine.run(listens, "a"))
        async with asyncio.timeout(300):
            await until(lambda: engine.runtime.core.table.open_count)
            await is_left(engine)
            gc.collect()
            assert [run for run in runs_in_memory() if run not in others] == []

            await engine.get(listens, "a").signal(word, "go")

            assert await waiting == "go"
            assert not engine.runtime.core.table.awaited


@in_loop
async def test_runs_leave_memory_though_the_last_write_ended_after_the_last_iteration() -> None:
    disk = SlowDisk()
    async with disk.engine([listens], environment=IMPATIENT) as engine:
        starting = asyncio.create_task(engine.start(listens, "a"))
        while engine.runtime.core.table.open_runs() or not starting.done():
            await disk.tick()
        await disk.drain()


async def say(number: int) -> int:
    return number


@workflow
async def sleeps_long(ctx: Context) -> None:
    for number in range(3):
        await ctx.step(say, number)
    await ctx.sleep("30d")


@pytest.mark.slow
@in_loop
async def test_however_many_runs_are_due_at_once_few_are_replayed_at_a_time() -> None:
    count = 3 * LOADING_MAX
    clock = ManualClock()
    environment = Environment(clock=clock, park_after_s=0.0)
    async with Engine(
        open_memory_backend, Registry([sleeps_long]), environment=environment
    ) as engine:
        core = engine.runtime.core
        for number in range(count):
            await engine.start(sleeps_long, f"{number}")
        await is_left(engine)
        most = 0

        clock.now_us += 31 * 86_400_000_000
        engine.runtime.pump.wake()
        async with asyncio.timeout(60):
            while core.table.open_count:
                await asyncio.sleep(0)
                most = max(most, sum(map(is_loading, core.table.open_runs())))

        assert 0 < most <= LOADING_MAX


@in_loop
async def test_a_run_whose_time_has_come_stays_for_its_turn() -> None:
    @workflow
    async def sleeps(ctx: Context) -> None:
        await ctx.sleep(10)

    async with opened(sleeps) as world:
        run = await world.engine.start(sleeps, "a")
        await world.settle()
        parking = world.scheduler.parking
        parking.begin_pass()
        parking.scan(1)  # Now it has rested since a pass.
        world.clock.now_us += 10_000_000

        parking.begin_pass()
        parking.scan(1)

        assert world.run_of("a").program is not None
        await world.finish(run.result())


@in_loop
async def test_few_of_the_runs_that_are_due_soon_cost_memory() -> None:
    @workflow
    async def naps(ctx: Context, number: int) -> None:
        await ctx.sleep(10 + number / 10)
        ended.append(number)

    clock, ended = ManualClock(), list[int]()
    environment = Environment(clock=clock, park_after_s=0.0)
    async with Engine(open_memory_backend, Registry([naps]), environment=environment) as engine:
        core = engine.runtime.core
        engine.runtime.scheduler.parking.window_runs_max = 10
        async with asyncio.timeout(300):
            for number in reversed(range(100)):
                await engine.start(naps, f"{number}", number)
            await is_left(engine)
            assert len(core.timers) <= 21

            while core.table.open_count:
                clock.now_us += 100_000
                engine.runtime.pump.wake()
                for _ in range(5):
                    await asyncio.sleep(0)

        assert ended == list(range(100))
