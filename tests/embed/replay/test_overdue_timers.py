"""After downtime a standalone engine fires overdue timers in order of due time (LD-5)."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

import pytest

from fusee import Context, workflow
from fusee.embed.engine import Engine
from fusee.engine.residency import park
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import ManualClock

if TYPE_CHECKING:
    from pathlib import Path

RUNS = 120
DAY_US = 86_400_000_000
asleep: set[int] = set()
woken: list[int] = []


async def work() -> None:
    pass


async def wake(rank: int) -> None:
    woken.append(rank)


@workflow
async def sleeper(ctx: Context, rank: int, steps: int) -> None:
    for _ in range(steps):
        await ctx.step(work)
    asleep.add(rank)
    await ctx.sleep(3600 + rank)
    await ctx.step(wake, rank)


def engine_on(directory: Path, clock: ManualClock) -> Engine:
    environment = Environment(clock=clock, park_after_s=1e6)
    return Engine(
        partial(open_directory_backend, directory), Registry([sleeper]), environment=environment
    )


async def fall_asleep(directory: Path, clock: ManualClock, parked: range) -> None:
    """Leave sleeping runs. The earlier a run is due, the later it starts and the longer it is."""
    asleep.clear()
    woken.clear()
    async with engine_on(directory, clock) as engine:
        await asyncio.gather(
            *(
                engine.start(sleeper, f"r{rank}", rank, max(0, 40 - 4 * rank) + rank % 3)
                for rank in reversed(range(RUNS))
            )
        )
        await until(lambda: len(asleep) == RUNS)
        core = engine.runtime.core
        for run in core.table.open_runs():
            if int(run.workflow_id[1:]) in parked and not run.is_parked:
                engine.runtime.scheduler.parking.park(run)
    asleep.clear()
    clock.now_us += DAY_US


@pytest.mark.parametrize(
    "parked", [range(0), range(RUNS), range(0, RUNS, 2), range(1, RUNS, 2)], ids=repr
)
@in_loop
async def test_the_order_depends_neither_on_journals_nor_on_parking(
    tmp_path: Path, parked: range
) -> None:
    clock = ManualClock()
    await fall_asleep(tmp_path, clock, parked)

    async with engine_on(tmp_path, clock) as engine:
        await until(lambda: len(woken) == RUNS)
        assert engine.runtime.scheduler.takeover is None

    assert woken == list(range(RUNS))


@pytest.mark.stays("how many runs are replayed")
@in_loop
async def test_few_parked_runs_wait_in_memory_for_a_long_replay(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(park, "LOADING_MAX", 10)
    clock = ManualClock()
    await fall_asleep(tmp_path, clock, range(RUNS))

    async with engine_on(tmp_path, clock):
        await until(lambda: 0 in asleep)
        replayed = len(asleep)
        await until(lambda: len(woken) == RUNS)

    assert replayed <= 20
    assert woken == list(range(RUNS))
