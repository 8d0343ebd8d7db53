"""A simulation ends, whatever its workflows and its scenario would go on with."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Any

import pytest

from fusee import Context, Signal, workflow
from fusee.log.segment import SegmentSizes
from fusee.sdk.registry import Registry
from fusee.testing import Faults, Simulator
from fusee.testing.world.fault_plan import NoFaults
from fusee.testing.world.world import Settings, Stuck, World

rounds: Counter[str] = Counter()
beat = Signal[int]("beat")


@workflow
async def hears(ctx: Context, beats: int) -> int:
    for _ in range(beats):
        await ctx.wait_for(beat)
    return beats


def in_a_thread(number: int) -> int:
    return number


async def on_the_loop(number: int) -> int:
    return number


@workflow
async def five_in_threads(ctx: Context) -> None:
    for number in range(5):
        await ctx.step(in_a_thread, number)


@workflow
async def five_on_the_loop(ctx: Context) -> None:
    for number in range(5):
        await ctx.step(on_the_loop, number)


@workflow
async def never_rests(ctx: Context) -> None:
    while True:
        await ctx.step(in_a_thread, 1)


@pytest.mark.parametrize("flow", [five_in_threads, five_on_the_loop])
def test_what_a_scenario_began_and_did_not_wait_for_is_done_before_the_end(flow: Any) -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(flow, "f-1")

    for seed in range(5):
        sim = Simulator([flow], seed=seed)
        sim.run(scenario)
        assert [call.args for call in sim.calls] == [(number,) for number in range(5)]


def test_a_run_that_never_rests_ends_with_its_process() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(never_rests, "n-1")

    sim = Simulator([never_rests])
    sim.run(scenario)

    assert 100 < len(sim.calls) < 10_000


@workflow
async def polls(ctx: Context, every: str) -> None:
    while True:
        rounds["polls"] += 1
        await ctx.step(on_the_loop, 1)
        await ctx.sleep(every)


def test_a_scenario_that_waits_for_what_never_ends_is_told_so() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(polls, "p-1", "1m")

    with pytest.raises(AssertionError) as failure:
        Simulator([polls], seed=5, events_max=5000).run(scenario)

    text = str(failure.value)
    assert text.startswith("the scenario does not end: it still waits after 5,000 events in 7:")
    assert "of virtual time; 1 run is open:\n  run p-1/1 of polls waits for" in text
    assert "hint: a run that never ends has no result to wait for: let time pass with" in text
    assert "Simulator(..., events_max=...)" in text
    assert "simulated with seed=5" in text


@pytest.mark.slow
@pytest.mark.parametrize("faults", [Faults(), Faults(evict=1.0), Faults(crash=0.01)])
def test_what_a_poll_costs_does_not_grow_with_those_before_it(faults: Faults) -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(polls, "p-1", "1h")
        await sim.advance("15d")

    rounds.clear()
    sim = Simulator([polls], faults=faults)
    sim.run(scenario)

    assert len(sim.calls) >= 360
    assert rounds.total() < 40 * len(sim.calls)  # Replays count too.


def test_a_client_that_the_scenario_leaves_behind_ends_with_it() -> None:
    left: list[asyncio.Task[None]] = []
    unwound: list[str] = []

    async def scenario(sim: Simulator) -> int:
        run = await sim.engine.start(hears, "h-1", 3)

        async def beats() -> None:
            try:
                while True:
                    await run.signal(beat, 1)
                    await sim.advance("1s")
            finally:
                unwound.append("beats")

        left.append(asyncio.create_task(beats()))
        return await run.result()

    assert Simulator([hears]).run(scenario) == 3
    assert unwound == ["beats"]


def test_an_engine_that_cannot_open_on_a_sound_disk_is_not_started_for_ever():
    impossible = Settings(sizes=SegmentSizes(1, 1))
    world = World(
        1, lambda: Registry([hears]), plan=NoFaults(), settings=impossible, events_max=500
    )

    with pytest.raises(Stuck):
        world.run(world.serving())
    world.abandon()

    assert world.lives == len(world.bugs) == 1
