"""A transactional step's failure does not count once its run has changed its owner (DB-31)."""

import asyncio
import functools
import threading

import pytest

from fusee import WorkflowFailed
from sim.harness.engine_group import Group
from tests.integrations.apps import calling, with_one_driver
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, until
from tests.worker.deployment import LEASE_S, deployed, in_time, pass_time, shards_of
from tests.worker.test_stragglers import LONG, moved


class SlowOutcomes:
    """A step whose first call fails. Its first two calls end only when the test lets them."""

    def __init__(self, app, *, always_fails=False):
        self.calls, self.transactions = [], []
        self.may_end = [threading.Event(), threading.Event()]

        @app.step(name="enter")
        async def enter(sql, name: str) -> str:
            self.calls.append(name)
            await sql.enter(name)
            if always_fails or len(self.calls) == 1:
                raise ValueError("no rate")
            return name

        @functools.wraps(enter)
        def slow(name: str) -> str:
            try:
                return enter(name)
            finally:
                number = len(self.transactions)
                self.transactions.append(name)
                if number < len(self.may_end):
                    self.may_end[number].wait(120)

        self.workflow = calling(slow)

    async def has_ended_transactions(self, count):
        await until(lambda: len(self.transactions) == count, every_s=0.005)

    async def end_first_call(self, engine):
        (first,) = engine.runtime.runner.running
        self.may_end[0].set()
        await until(lambda: first not in engine.runtime.runner.running, every_s=0.005)


@with_one_driver
@pytest.mark.parametrize("has_failed_before", [False, True])
@in_loop
async def test_a_primary_that_returns_reports_the_commit_of_its_successor(app, has_failed_before):
    step, group = SlowOutcomes(app), Group()
    async with group.joined(step.workflow) as one, group.joined(step.workflow) as two:
        group.elect(one)
        run = await one.engine.start(step.workflow, "a", "a")
        await step.has_ended_transactions(1)
        group.cut(one.slot, two.slot)
        if has_failed_before:
            group.pace = lambda: False
            await step.end_first_call(one.engine)
            await until(lambda: one.undecided)
            group.pace = lambda: True
        group.elect(two)
        await step.has_ended_transactions(2)
        if not has_failed_before:
            await step.end_first_call(one.engine)

        group.elect(one)

        try:
            assert (await run.result(), app.entries()) == ("a", ["a"])
        finally:
            step.may_end[1].set()


@with_one_driver
@pytest.mark.parametrize("has_failed_before", [False, True])
@with_manual_time
async def test_a_worker_that_returns_reports_the_commit_of_another(
    app, tmp_path, has_failed_before
):
    step = SlowOutcomes(app)
    async with deployed(tmp_path) as site:
        (one,) = await site.workers(1, step.workflow)
        run = await (await site.join()).start(step.workflow, "a", "a")
        await step.has_ended_transactions(1)
        site.isolate(one)
        two = await site.join(step.workflow)
        await in_time(step.has_ended_transactions(2))
        site.isolate(two)
        await pass_time(2 * LEASE_S)
        if has_failed_before:
            await step.end_first_call(one)

        site.rejoin(one)
        await in_time(until(lambda: shards_of(one) and one.runtime.core.table.remembered("a")))
        step.may_end[0].set()

        try:
            assert (await asyncio.wait_for(run.result(), 600), app.entries()) == ("a", ["a"])
        finally:
            step.may_end[1].set()


@with_one_driver
@with_manual_time
async def test_the_next_owner_repeats_a_failed_straggler_once(app, tmp_path):
    step = SlowOutcomes(app, always_fails=True)
    step.may_end[1].set()
    async with moved(tmp_path, step.workflow, lambda: step.transactions, closes=False) as it:
        step.may_end[0].set()

        with pytest.raises(WorkflowFailed, match=f"{LONG}/1 failed: ValueError: no rate"):
            await it.run.result()
        assert (len(step.calls), app.entries()) == (2, [])
