"""What a step and a run may cost on a standalone engine, in Python calls.

The engine is the real one on real files, with asyncio's own loop and its run store in SQLite. Only
two things differ from production, so that the counts are the same on every machine: time is
virtual, and the store's transactions and the sync steps run on the loop's thread, where they are
counted too.
"""

from __future__ import annotations

import asyncio
import sys
from typing import TYPE_CHECKING

import pytest

from bench.harness import loads
from bench.harness.payloads import ORDER_LINES
from fusee import Context, workflow
from fusee.sdk.query_checks import FIRST_CALLS
from tests.support.apps.counter_app import count_up
from tests.support.call_counts import CallCounts, counted_calls
from tests.support.virtual_time import run_in_virtual_time

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from pathlib import Path

    from fusee import Engine

COUNT = 1_000
REAL_STEPS = 100


def calls_of(
    work: Callable[[Engine], Awaitable[None]], path: Path, step: str = "empty"
) -> CallCounts:
    """Return the calls of some work, until the run store has all of it.

    The engine is warm, and has already analysed the types of the named step of the benchmark.
    """

    async def count(engine: Engine) -> CallCounts:
        await engine.run(count_up, "warm", 10)
        await engine.run(loads.chain, "warm-step", step, 10, ORDER_LINES)
        await asyncio.sleep(2)
        with counted_calls() as counts:
            await work(engine)
            await asyncio.sleep(2)
        table = engine.runtime.core.table
        assert table.index.applied_op == engine.runtime.core.log.committed_op
        assert not list(table.in_memory())
        return counts

    return run_in_virtual_time(count, path, count_up, loads.chain)


async def chain(engine: Engine) -> None:
    assert await engine.run(count_up, "chain", COUNT) == COUNT


async def many_runs(engine: Engine) -> None:
    results = await asyncio.gather(*(engine.run(count_up, f"run-{n}", 1) for n in range(COUNT)))
    assert results == [1] * COUNT


def test_a_step_of_a_chain_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(chain, tmp_path).check(COUNT, own_max=57, total_max=60)


def test_a_run_of_one_step_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(many_runs, tmp_path).check(COUNT, own_max=123, total_max=156)


@workflow
async def holds_lines(ctx: Context) -> None:
    lines = [{"name": str(number)} for number in range(100)]
    ctx.on_query("count")(lambda: len(lines))
    await ctx.wait_for("go")


def test_the_checks_of_a_query_keep_its_budget(tmp_path: Path) -> None:
    async def count(engine: Engine) -> CallCounts:
        run = await engine.start(holds_lines, "lines")
        for _ in range(FIRST_CALLS):
            await run.query("count")
        with counted_calls() as counts:
            for _ in range(COUNT):
                await run.query("count")
        return counts

    run_in_virtual_time(count, tmp_path, holds_lines).check(COUNT, own_max=44.3, total_max=52)


def test_a_step_raises_no_audit_event(tmp_path: Path) -> None:
    """The guard of effects costs a call for each, which the counts above do not see (GD-4)."""
    events: list[list[str]] = []
    sys.addaudithook(lambda event, _: events and events[0].append(event))

    async def count(engine: Engine) -> list[str]:
        await engine.run(count_up, "warm", 10)
        events.append([])
        try:
            await chain(engine)
        finally:
            seen = events.pop()
        return seen

    assert len(run_in_virtual_time(count, tmp_path, count_up)) < COUNT / 10


BUDGETS = {  # The most calls for a step of the benchmark: in Fusee, and in all.
    "suspends": (85, 132),
    "thread": (91, 132),
    "dict": (105, 117),
    "dataclass": (71, 106),
    "pydantic": (83, 120),
    "shipment": (92, 166),
}


@pytest.mark.parametrize("step", BUDGETS)
def test_a_realistic_step_keeps_its_budget(step: str, tmp_path: Path) -> None:
    async def work(engine: Engine) -> None:
        await engine.run(loads.chain, "chain", step, REAL_STEPS, ORDER_LINES)

    own_max, total_max = BUDGETS[step]
    calls_of(work, tmp_path, step).check(REAL_STEPS, own_max=own_max, total_max=total_max)
