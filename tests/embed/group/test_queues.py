"""Queues in a group: at a failover, from a backup, and below format level 5."""

from __future__ import annotations

import pytest

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.record.kinds import QueueRule
from tests.embed.group.test_calls import three
from tests.embed.runs import test_queue_waits as waits
from tests.embed.runs.test_debounce import slow
from tests.embed.runs.test_queues import TWO, go, job, use_of
from tests.support.aio import in_loop
from tests.support.run_levels import started_at


@in_loop
async def test_each_new_primary_knows_the_slots_the_waiting_runs_and_the_changes():
    async with three(job) as (group, (first, second, third)):
        engine = third.engine
        runs = [await engine.options(queue=TWO).start(job, name) for name in "abcde"]
        await engine.queues.set(TWO, concurrency=3)
        await group.settle()

        group.elect(second)
        assert await use_of(engine, TWO) == (3, 2)
        await runs[0].signal(go, "end")
        await runs[0].result()
        await group.settle()
        group.elect(first)

        assert await use_of(engine, TWO) == (3, 1)
        assert (await runs[4].describe()).state == "queued"


@in_loop
async def test_an_admission_that_was_not_committed_is_decided_again():
    async with three(job) as (group, (first, second, third)):
        engine = third.engine
        await engine.queues.pause(TWO)
        runs = [await engine.options(queue=TWO).start(job, name) for name in "abc"]
        await group.settle()
        first.slow(True)
        admitter = first.engine.runtime.core.queues.admitter
        admitter.change("resume", QueueRule("two"), "lost")
        admitter.on_timer()
        assert len(admitter.queues["two"].slots) == 2

        group.elect(second, 0)
        first.slow(False)

        assert await use_of(engine, TWO) == (0, 3)
        group.elect(first)
        await engine.queues.resume(TWO)
        for run in runs:
            await run.signal(go, "end")
        assert [await run.result() for run in runs] == ["end"] * 3


@in_loop
async def test_a_backup_gets_the_result_of_the_run_that_a_debounced_start_has_asked_for():
    async with three(slow) as (group, (_, second, third)):
        first = await third.engine.start(slow, "d", "first")
        following = await third.engine.options(debounce=1e-6).start(slow, "d", "last")

        group.elect(second)
        await first.signal(go, "end")
        await first.result()
        await following.signal(go, "end")
        group.skip()

        assert await following.result() == "last"


@pytest.mark.parametrize(("level", "expected"), [(5, "refused"), (NEWEST_LEVEL, "ran")])
@in_loop
async def test_a_run_can_await_a_child_in_its_own_queue_from_level_6_on(level, expected):
    async with three(waits.caller, waits.leaf) as (_, replicas):
        view = replicas[1].engine.options(queue=TWO)
        with started_at(level):
            run = await view.start(waits.caller, "c", "two", {}, "await")

        await run.signal(waits.go)

        assert await run.result() == expected
