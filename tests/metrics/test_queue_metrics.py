"""The metrics of queues are those that `engine.queues.list()` reports."""

from __future__ import annotations

from fusee import Engine
from tests.embed.runs.test_queues import TWO, job
from tests.metrics.test_counters import measured, scraped
from tests.support.aio import in_loop, spin


@in_loop
async def test_the_bounds_the_slots_and_the_backlog_of_each_queue_are_reported():
    async with measured(Engine.open(":memory:", workflows=[job], drain=0)) as engine:
        for name in "abcde":
            await engine.options(queue=TWO).start(job, name)
            await spin(5)
        await engine.queues.pause(TWO)

        found = scraped(engine)

    names = ("concurrency", "running_runs", "waiting_runs", "admitted_total", "paused")
    assert [found.get(f"fusee_queue_{name}", queue="two") for name in names] == [2, 2, 3, 2, 1]
    assert found.get("fusee_queue_rate_per_second", queue="slow") == 0.1
    assert found.get("fusee_queue_concurrency", queue="slow") is None
