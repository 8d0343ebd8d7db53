"""Finished steps and runs leave nothing in memory once the run store has them."""

from __future__ import annotations

import _weakrefset
import asyncio
import tracemalloc
import weakref
from dataclasses import dataclass

import pytest

from fusee import Context, Engine, Retry, Signal, workflow
from tests.support.apps.counter_app import add_one, count_up
from tests.support.engines import engine_of, formatted
from tests.support.fakes import crash_device
from tests.support.fakes.crash_device import CrashDevice
from tests.support.live_objects import piled_up, remains, stored

FINISHED_BYTES_MAX = 46
"""Zero, and what the engine's own caches grow by, over few runs."""
BATCH = 200
hello = Signal[str]("hello")


class Refused(Exception):
    """For a first attempt."""


failed_once: set[str] = set()


async def fail_once(run: str) -> str:
    if run not in failed_once:
        failed_once.add(run)
        raise Refused(run)
    failed_once.discard(run)
    return run


def double(number: int) -> int:
    return 2 * number


@workflow
async def everything(ctx: Context, name: str) -> int:
    """Touch all that could stay behind: timers, threads, tasks, waits, cancelled operations."""
    ctx.on_query("state")(lambda: name)
    await ctx.options(retry=Retry(2, initial=0.001), timeout=60).step(fail_once, name)
    async with asyncio.timeout(60):
        numbers = await asyncio.gather(ctx.step(double, 1), ctx.step(add_one, 1), ctx.sleep(0.001))
    await asyncio.wait_for(ctx.wait_for(hello), 60)
    forgotten = asyncio.create_task(asyncio.sleep(3600))
    forgotten.cancel()
    asyncio.get_running_loop().call_later(3600, print)
    return sum(n for n in numbers if n)


async def _run_everything(engine: Engine, names: list[str]) -> None:
    runs = await asyncio.gather(*(engine.start(everything, name, name) for name in names))
    await asyncio.gather(*(run.signal(hello, "you") for run in runs))
    assert await asyncio.gather(*(run.result() for run in runs)) == [4] * len(names)
    await runs[0].query("state")


async def _count_up(engine: Engine, prefix: str, runs: int, steps: int) -> None:
    for first in range(0, runs, BATCH):
        names = [f"{prefix}-{n}" for n in range(first, first + BATCH)]
        await asyncio.gather(*(engine.run(count_up, name, steps) for name in names))


@pytest.mark.slow
@pytest.mark.stays("the cost of many runs")
def test_nothing_of_a_finished_run_stays_alive():
    async def main() -> None:
        async with Engine.open(
            ":memory:", workflows=[everything, count_up], sync_threads=2
        ) as engine:
            await _run_everything(engine, [f"warm-{n}" for n in range(20)])
            await _count_up(engine, "first", BATCH, 1)
            await stored(engine)
            before = await remains()
            for block in range(5):
                await _run_everything(engine, [f"{block}-{n}" for n in range(50)])
            await _count_up(engine, "count", 10_000, 10)
            await stored(engine)
            after = await remains()
            assert not engine.runtime.core.timers.live
        assert piled_up(before, after, 10) == {}

    asyncio.run(main())


def test_closing_leaves_nothing_of_the_engine_behind():
    async def main() -> None:
        async def once() -> None:
            async with Engine.open(":memory:", workflows=[everything]) as engine:
                await _run_everything(engine, ["one", "two"])
                await engine.start(everything, "open", "open")

        await once()
        before = await remains()
        for _ in range(10):
            await once()
        after = await remains()
        assert piled_up(before, after, 10) == {}

    asyncio.run(main())


def _grown() -> int:
    """Return what was allocated and is in use, but for asyncio's set of all tasks and the disk.

    That set keeps the size of its fullest moment, which depends on where its tasks lie. The disk in
    memory gets the log's next segments whenever a background thread has prepared them.
    """
    others = [tracemalloc.Filter(False, one.__file__) for one in (_weakrefset, crash_device)]
    traces = tracemalloc.take_snapshot().filter_traces(others).traces
    return sum(trace.size for trace in traces)


def _repeatable(measure) -> float:
    """Return the lower of two measurements.

    What runs leave behind is in both. A table that the whole process shares grows only once, at a
    moment that depends on the earlier tests.
    """
    return min(asyncio.run(measure()) for _ in range(2))


@pytest.mark.slow
def test_a_finished_run_costs_no_memory():
    async def main() -> float:
        runs = 2_000
        async with Engine.open(":memory:", workflows=[count_up]) as engine:
            await _count_up(engine, "warm", BATCH, 10)
            await stored(engine)
            await remains()
            tracemalloc.start()
            try:
                # The run table keeps the size of its fullest moment, so the store must not lag.
                for batch in range(runs // BATCH):
                    await _count_up(engine, f"count-{batch}", BATCH, 10)
                    await stored(engine)
                # The next batch lets go of those that the store has.
                await engine.run(count_up, "last", 1)
                await remains()
                # The newest batches are kept for readers, up to a bound: no run's own.
                engine.runtime.backend.node._decided._by_op.clear()
                return _grown() / runs
            finally:
                tracemalloc.stop()

    assert _repeatable(main) <= FINISHED_BYTES_MAX


@pytest.mark.slow
def test_a_finished_run_found_in_the_log_costs_no_memory():
    async def main() -> float:
        runs = 2_000
        device = formatted(CrashDevice())
        async with engine_of(device, [count_up]) as engine:
            await _count_up(engine, "count", runs, 3)
        disk = device.survivor()
        await remains()
        tracemalloc.start()
        try:
            async with engine_of(disk, [count_up]) as engine:
                await stored(engine)
                await remains()
                return _grown() / runs
        finally:
            tracemalloc.stop()

    # The engine itself is in this figure too.
    assert _repeatable(main) <= 150


@dataclass
class Parcel:
    grams: int


weighed: list[weakref.ref[Parcel]] = []


async def weigh(parcel: Parcel, *, box: Parcel) -> int:
    weighed[:] = weakref.ref(parcel), weakref.ref(box)
    return parcel.grams + box.grams


@workflow
async def ship(ctx: Context) -> tuple[int, int]:
    op = ctx.step(weigh, Parcel(40), box=Parcel(2))  # fusee: ignore
    return await op, sum(ref() is not None for ref in weighed)


def test_the_handle_of_a_step_that_has_returned_keeps_no_arguments():
    async def main() -> tuple[int, int]:
        async with Engine.open(":memory:", workflows=[ship]) as engine:
            return await engine.run(ship, "one")

    assert asyncio.run(main()) == (42, 0)
