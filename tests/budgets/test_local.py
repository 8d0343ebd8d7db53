"""What a step and a run may cost on a standalone engine, in Python calls.

The engine is the real one on real files, with asyncio's own loop and its run store in SQLite. Only
two things differ from production, so that the counts are the same on every machine: time is
virtual, and the store's transactions run on the loop's thread, where they are counted too.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from tests.support.call_counts import CallCounts, counted_calls
from tests.support.counter_app import count_up
from tests.support.virtual_time import run_in_virtual_time

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from pathlib import Path

    from fusee import Engine

COUNT = 1_000


def calls_of(work: Callable[[Engine], Awaitable[None]], path: Path) -> CallCounts:
    """Return the calls of some work on a warm engine, until its run store has all of it."""

    async def count(engine: Engine) -> CallCounts:
        await engine.run(count_up, "warm", 10)
        await asyncio.sleep(2)
        with counted_calls() as counts:
            await work(engine)
            await asyncio.sleep(2)
        table = engine.runtime.core.table
        assert table.index.applied_op == engine.runtime.core.log.committed_op
        assert not list(table.in_memory())
        return counts

    return run_in_virtual_time(count, path, count_up)


async def chain(engine: Engine) -> None:
    assert await engine.run(count_up, "chain", COUNT) == COUNT


async def many_runs(engine: Engine) -> None:
    results = await asyncio.gather(*(engine.run(count_up, f"run-{n}", 1) for n in range(COUNT)))
    assert results == [1] * COUNT


def test_a_step_of_a_chain_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(chain, tmp_path).check(COUNT, own_max=57, total_max=60)


def test_a_run_of_one_step_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(many_runs, tmp_path).check(COUNT, own_max=123, total_max=156)
