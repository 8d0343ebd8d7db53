"""`current_step().closing`: a step saves its progress, stops, and goes on in the next engine."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

import fusee
from fusee import Context, Engine, current_step
from fusee.testing import Simulator
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, until
from tests.support.waiting import wait_until
from tests.worker.deployment import deployed, id_of

LONG = 300.0
RESUMED = ["saved", 1]


def begin(place: str) -> Any:
    """Return the result of a call that resumes, or None after noting that the first has begun."""
    step = current_step()
    if step.details is not None:
        return [step.details, step.attempt]
    assert not step.closing
    Path(place, "began").touch()
    return None


def stop(how: str) -> str:
    assert not current_step().cancelled
    current_step().heartbeat("saved")
    if how == "raises":
        raise ConnectionError("stopping")
    return "partial"


async def in_task(place: str, how: str) -> Any:
    if resumed := begin(place):
        return resumed
    await current_step().wait_closing()
    return stop(how)


def in_thread(place: str, how: str) -> Any:
    if resumed := begin(place):
        return resumed
    wait_until(lambda: current_step().closing)
    return stop(how)


@fusee.step(process=True)
def in_process(place: str, how: str) -> Any:
    return asyncio.run(in_task(place, how))


STEPS = {step.__name__: step for step in (in_task, in_thread, in_process)}
CASES = [
    ("in_task", "returns"),
    ("in_task", "raises"),
    ("in_thread", "returns"),
    ("in_thread", "raises"),
]


@fusee.workflow
async def long_work(ctx: Context, step: str, place: str, how: str) -> Any:
    return await ctx.step(STEPS[step], place, how)


@pytest.mark.parametrize(
    ("step", "how"), [*CASES, pytest.param("in_process", "raises", marks=pytest.mark.real)]
)
@in_loop
async def test_a_step_that_stops_at_a_close_resumes_after_the_next_open(tmp_path, step, how):
    async with Engine.open(tmp_path / "data", workflows=[long_work], drain=LONG) as engine:
        await engine.start(long_work, "a", step, str(tmp_path), how)
        await until((tmp_path / "began").exists)

    async with Engine.open(tmp_path / "data", workflows=[long_work]) as engine:
        assert await engine.get(long_work, "a").result() == RESUMED


@pytest.mark.parametrize("closes", [True, False], ids=["close", "handover"])
@pytest.mark.parametrize(("step", "how"), CASES[1:3])
@in_loop
async def test_a_step_that_stops_on_a_primary_resumes_on_the_next(tmp_path, step, how, closes):
    group = Group()
    async with group.joined(long_work) as one, group.joined(long_work) as two:
        group.elect(one)
        group.successor = two
        await group.settle()
        run = await two.engine.start(long_work, "a", step, str(tmp_path), how)
        await until((tmp_path / "began").exists)

        if closes:
            await one.engine.close(LONG)
        else:
            one.on_asked(two.slot, LONG, lambda cut_off: None)

        assert await run.result() == RESUMED
        assert group.primary is two


@pytest.mark.parametrize(("step", "how"), CASES[1:3])
@in_loop
async def test_a_step_that_stops_on_a_closing_worker_resumes_on_another(tmp_path, step, how):
    async with deployed(tmp_path) as site:
        worker, other = await site.workers(2, long_work, drain=LONG)
        run = await other.start(long_work, id_of(worker), step, str(tmp_path), how)
        await until((tmp_path / "began").exists)

        await worker.close()

        assert await run.result() == RESUMED


def restarted(function: Any) -> tuple[Any, int]:
    """Restart the simulator's engine during a step. Return the result and the number of calls."""

    @fusee.workflow
    async def flow(ctx: Context) -> Any:
        return await ctx.step(function)

    async def scenario(sim):
        run = await sim.engine.start(flow, "a")
        await sim.advance("0.1s")
        await sim.restart()
        return await run.result()

    sim = Simulator([flow])
    return sim.run(scenario), len(sim.calls)


def test_a_user_tests_such_a_step_in_the_simulator():
    async def pages() -> Any:
        step = current_step()
        for page in range(step.details or 0, 10):
            if step.closing:
                return "partial"
            await asyncio.sleep(0.5)
            step.heartbeat(page + 1)
        return f"from page {step.details}"

    assert restarted(pages) == ("from page 1", 2)


def test_the_result_counts_if_the_step_has_not_seen_that_the_engine_closes():
    async def looks_too_early() -> bool:
        was_closing = current_step().closing
        await asyncio.sleep(0.5)
        return was_closing

    assert restarted(looks_too_early) == (False, 1)
