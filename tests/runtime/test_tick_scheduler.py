"""Background work is due by time and by bytes, and costs an idle engine nothing (SP-3, SP-4)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from fusee import Context, Engine, workflow
from fusee.base.limits import KIB
from fusee.log.segment import SegmentSizes, segment_name
from fusee.runtime.tick_scheduler import DELAY_S, DUE_BYTES
from tests.support.aio import in_loop, spin, until
from tests.support.apps.counter_app import count_up
from tests.support.call_counts import counted_calls
from tests.support.fakes.held_writes import SlowDisk
from tests.support.virtual_time import run_in_virtual_time

if TYPE_CHECKING:
    from pathlib import Path


@workflow
async def measures(ctx: Context, text: str) -> int:
    return len(text)


def unfed_batches(engine: Engine) -> int:
    runtime: Any = engine.runtime
    return runtime.backend.node.committed_op - runtime.feeder.store.fed_op


def test_small_batches_reach_the_store_after_a_delay(tmp_path: Path):
    async def work(engine: Engine) -> None:
        await spin()
        await engine.run(count_up, "chain", 3)
        assert unfed_batches(engine) == 4

        await asyncio.sleep(DELAY_S)

        assert unfed_batches(engine) == 0

    run_in_virtual_time(work, tmp_path, count_up)


def test_a_large_batch_reaches_the_store_at_once(tmp_path: Path):
    async def work(engine: Engine) -> None:
        await spin()

        await engine.run(measures, "large", "x" * DUE_BYTES)

        assert unfed_batches(engine) == 0

    run_in_virtual_time(work, tmp_path, measures)


@in_loop
async def test_a_write_that_outlasts_the_delay_still_reaches_the_store():
    disk = SlowDisk()
    async with disk.engine([measures]) as engine:
        running = asyncio.create_task(engine.run(measures, "slow", "x"))
        await asyncio.sleep(3 * DELAY_S)
        while not running.done():
            await disk.tick()

        await until(lambda: not unfed_batches(engine))

        assert running.result() == 1
        await disk.drain()


def test_the_next_segment_is_made_when_the_log_passes_a_quarter_of_the_present_one(tmp_path: Path):
    async def work(engine: Engine) -> None:
        await engine.run(count_up, "short", 8)
        await spin()
        assert not (tmp_path / segment_name(2)).exists()

        await engine.run(count_up, "longer", 8)
        await spin()

        assert (tmp_path / segment_name(2)).exists()
        assert asyncio.get_running_loop().time() < DELAY_S, "no timer was needed"

    run_in_virtual_time(work, tmp_path, count_up, sizes=SegmentSizes(256 * KIB, 256 * KIB))


def test_an_idle_engine_makes_no_call(tmp_path: Path):
    async def work(engine: Engine) -> None:
        await engine.run(count_up, "chain", 3)
        await asyncio.sleep(60)

        with counted_calls() as counts:
            await asyncio.sleep(600)

        assert not counts.own

    run_in_virtual_time(work, tmp_path, count_up)
