"""When the pump stays in one iteration, and when it returns to the event loop (SP-1, SP-2)."""

from __future__ import annotations

import asyncio
from itertools import pairwise
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, workflow
from fusee.base.limits import TURNS_PER_ITERATION_MAX
from fusee.runtime.pump import WRITE_TURNS
from tests.support.aio import spin
from tests.support.apps.counter_app import count_up
from tests.support.virtual_time import run_in_virtual_time

if TYPE_CHECKING:
    from pathlib import Path

WRITES_MAX = 1 + TURNS_PER_ITERATION_MAX // (1 + WRITE_TURNS)


async def writes_by_pass(engine: Engine, steps: int) -> list[int]:
    """Run a chain; return how many batches were written between each two passes of the loop."""
    node = engine.runtime.backend.node
    running = asyncio.create_task(engine.run(count_up, "chain", steps))
    written = [node.batches_written]
    while not running.done():
        await asyncio.sleep(0)
        written.append(node.batches_written)
    assert running.result() == steps
    return [after - before for before, after in pairwise(written)]


def test_a_chain_makes_several_writes_in_an_iteration_but_lets_the_loop_turn(tmp_path: Path):
    writes = run_in_virtual_time(lambda engine: writes_by_pass(engine, 100), tmp_path, count_up)

    assert 1 < max(writes) <= WRITES_MAX


def test_the_caller_of_start_is_answered_after_one_write(tmp_path: Path):
    async def start(engine: Engine) -> int:
        await engine.start(count_up, "chain", 100)
        return engine.runtime.backend.node.batches_written

    assert run_in_virtual_time(start, tmp_path, count_up) == 1


def test_a_chain_returns_to_the_loop_after_each_write_while_another_step_waits(tmp_path: Path):
    @workflow
    async def naps(ctx: Context) -> None:
        await ctx.step(asyncio.sleep, 1)

    async def beside_a_step(engine: Engine) -> list[int]:
        run = await engine.start(naps, "naps")
        writes = await writes_by_pass(engine, 100)
        await run.result()
        return writes

    assert max(run_in_virtual_time(beside_a_step, tmp_path, count_up, naps)) == 1


def test_under_load_several_iterations_share_a_write(tmp_path: Path):
    async def burst(engine: Engine) -> int:
        await asyncio.gather(*(engine.run(count_up, f"{n}", 3) for n in range(1000)))
        return engine.runtime.backend.node.batches_written

    assert run_in_virtual_time(burst, tmp_path, count_up) < 4000 / TURNS_PER_ITERATION_MAX / 2


@pytest.mark.parametrize(("answers", "at_once"), [(False, 1), (True, 0)])
def test_a_reported_commit_is_followed_by_an_iteration_at_once_unless_it_answers_a_caller(
    tmp_path: Path, answers: bool, at_once: int
):
    async def report(engine: Engine) -> tuple[int, int]:
        pump, core = engine.runtime.pump, engine.runtime.core
        await spin()
        before = pump.iterations
        pump.run_after(setattr, core.wakeup, "has_answered", answers)
        in_the_callback = pump.iterations - before
        await spin()
        return in_the_callback, pump.iterations - before

    assert run_in_virtual_time(report, tmp_path) == (at_once, 1)


@pytest.mark.parametrize("is_awake", [False, True])
def test_a_report_that_raises_stops_the_engine(tmp_path: Path, is_awake: bool):
    async def report(engine: Engine) -> BaseException | None:
        await spin()
        if is_awake:
            engine.runtime.pump.wake()
        engine.runtime.pump.run_after(int, "x")
        return engine.runtime.stopped

    assert isinstance(run_in_virtual_time(report, tmp_path, count_up), ValueError)


def test_slow_turns_shorten_the_iterations_until_they_are_quick_again(tmp_path: Path):
    clocks, turns = [], []

    @workflow
    async def ponders(ctx: Context, cost_ms: int) -> None:
        clocks[0].now_ns += cost_ms * 1_000_000
        turns[-1] += 1

    async def turns_by_pass(engine: Engine, cost_ms: int) -> list[int]:
        turns[:] = [0]
        running = asyncio.gather(
            *(engine.run(ponders, f"{cost_ms}-{n}", cost_ms) for n in range(200))
        )
        while not running.done():
            await asyncio.sleep(0)
            turns.append(0)
        return [count for count in turns if count]

    async def slow_then_quick(engine: Engine) -> tuple[list[int], list[int]]:
        clocks.append(asyncio.get_running_loop()._virtual_clock)
        return await turns_by_pass(engine, 100), await turns_by_pass(engine, 0)

    slow, quick = run_in_virtual_time(slow_then_quick, tmp_path, ponders)

    assert (slow[0], max(quick)) == (TURNS_PER_ITERATION_MAX,) * 2
    assert max(slow[1:]) <= 6
