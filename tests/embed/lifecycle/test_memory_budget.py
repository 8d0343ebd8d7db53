"""Above the memory budget, the runs that have waited longest are evicted."""

from __future__ import annotations

import asyncio
import gc
import tracemalloc
from typing import TYPE_CHECKING, Any

import pytest

from fusee import Context, Signal, workflow
from fusee.embed.engine import Engine
from fusee.engine.residency.weight import WAITING_BYTES, weight_of
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_memory_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop, spin
from tests.support.memory_worlds import ManualClock

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow

pytestmark = pytest.mark.stays("which runs have their code in memory")

word: Signal[str] = Signal[str]("word")


class Crowd:
    """An engine that has room for so many runs. In it nobody leaves because he rests."""

    def __init__(self, room_for: int, *workflows: Workflow[Any, Any]) -> None:
        self.clock = ManualClock()
        self.engine = Engine(
            open_memory_backend,
            Registry(workflows),
            EngineConfig(drain=0.0, memory_bytes=room_for * (WAITING_BYTES + 300)),
            environment=Environment(
                clock=self.clock,
                park_after_s=1e9,
            ),
        )

    async def turn(self, then_s: float = 0.0) -> None:
        """Let everything happen that needs no time, and then let time pass."""
        await spin()
        # The housekeeping's timer follows the loop's clock, not the one that this test moves.
        self.engine.runtime.ticks.make_due()
        self.engine.runtime.pump.wake()
        await spin()
        assert [run async for run in self.engine.runs(limit=1)], "a list waits for the store"
        self.clock.now_us += round(then_s * 1e6)

    def loaded(self) -> list[str]:
        """Return the IDs of the runs whose code is in memory, in the order of their starts."""
        runs = self.engine.runtime.core.table.open_runs()
        return sorted(run.workflow_id for run in runs if run.program is not None)


@in_loop
async def test_above_the_budget_those_leave_that_have_waited_longest() -> None:
    @workflow
    async def listens(ctx: Context) -> None:
        while True:
            await ctx.wait_for(word)

    crowd = Crowd(16, listens)
    async with crowd.engine as engine:
        for number in range(12):
            await engine.start(listens, f"{number:02}")
            await crowd.turn(then_s=2)
        await engine.get(listens, "02").signal(word, "go on")
        await crowd.turn(then_s=2)
        assert len(crowd.loaded()) == 12, "there is room"

        for number in range(12, 20):
            await engine.start(listens, f"{number:02}")
            await crowd.turn(then_s=2)

        loaded = crowd.loaded()
        assert 12 <= len(loaded) <= 17
        assert loaded == ["02", *(f"{number:02}" for number in range(21 - len(loaded), 20))]


@in_loop
async def test_of_more_active_runs_than_there_is_room_for_a_part_stays() -> None:
    begun: list[str] = []

    @workflow
    async def listens(ctx: Context, name: str) -> None:
        begun.append(name)
        while True:
            await ctx.wait_for(word)

    crowd, rounds = Crowd(24, listens), 4
    names = [f"{number:02}" for number in range(32)]
    async with crowd.engine as engine:
        for name in names:
            await engine.start(listens, name, name)
            await crowd.turn(then_s=2)
        begun.clear()

        for name in names * rounds:
            await engine.get(listens, name).signal(word, "go on")
            await crowd.turn(then_s=2)

        # A quarter has no room. If only the last turn counted, all would come back each time.
        assert len(names) * rounds / 4 <= len(begun) <= len(names) * rounds * 3 / 4


@in_loop
async def test_long_journals_count() -> None:
    @workflow
    async def listens(ctx: Context) -> None:
        while True:
            await ctx.wait_for(word)

    crowd = Crowd(100, listens)
    async with crowd.engine as engine:
        for number in range(10):
            run = await engine.start(listens, f"{number}")
            await run.signal(word, "x" * 200_000)
            await crowd.turn(then_s=2)

        assert crowd.loaded() == ["8", "9"]
        assert len(engine.runtime.core.table.open_runs()) == 2, "the other journals left, too"


@in_loop
async def test_who_does_something_stays_however_little_room_there_is() -> None:
    @workflow
    async def listens(ctx: Context) -> None:
        while True:
            await ctx.wait_for(word)

    @workflow
    async def works(ctx: Context) -> None:
        await ctx.step(asyncio.Event().wait)

    crowd = Crowd(1, listens, works)
    async with crowd.engine as engine:
        for number in range(4):
            await engine.start(works, f"works {number}")
        await crowd.turn(then_s=60)
        for number in range(4):
            await engine.start(listens, f"listens {number}")
        await crowd.turn(then_s=0.5)
        await crowd.turn()

        assert len(crowd.loaded()) == 8
        feeder = engine.runtime.feeder
        assert feeder is not None
        budget = feeder.eviction.budget
        assert not budget.begin(feeder.store.fed_bytes + 1), "nor is everybody weighed again"


@in_loop
async def test_what_runs_weigh_is_what_they_take() -> None:
    @workflow
    async def waits(ctx: Context, text: str, tasks: int) -> None:
        await asyncio.gather(*(asyncio.sleep(1000 + number) for number in range(tasks)))

    for text_bytes, tasks in ((10, 1), (10, 20), (20_000, 1)):
        crowd, count = Crowd(1_000_000, waits), 100
        tracemalloc.start()
        try:
            async with crowd.engine as engine:
                for number in range(count):
                    await engine.start(waits, f"{number}", "x" * text_bytes, tasks)
                await crowd.turn()
                core = engine.runtime.core
                weight = sum(map(weight_of, core.table.open_runs()))
                gc.collect()
                before = tracemalloc.get_traced_memory()[0]
                for run in core.table.open_runs():
                    engine.runtime.scheduler.parking.park(run)
                while core.table.open_runs():
                    await crowd.turn()
                gc.collect()
                taken = before - tracemalloc.get_traced_memory()[0]
        finally:
            tracemalloc.stop()

        assert 0.5 < weight / taken < 2, (text_bytes, tasks)
