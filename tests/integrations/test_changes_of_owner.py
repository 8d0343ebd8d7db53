"""A transactional step is reported as it has committed, whoever owns its run (DB-19, DB-31)."""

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


@with_one_driver
@pytest.mark.parametrize("on_cancel", ["wait", "abandon"])
@pytest.mark.parametrize("is_straggler", [False, True])
@with_manual_time
async def test_a_worker_that_returns_does_not_commit_what_another_has_reported_as_failed(
    app, tmp_path, is_straggler, on_cancel
):
    begun, may_connect = [], threading.Event()

    @app.step(name="enter")
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        if not may_connect.is_set():
            raise ValueError("no rate")

    @functools.wraps(enter)
    def slow_to_connect(name: str) -> None:
        begun.append(name)
        if len(begun) == 1:
            may_connect.wait(120)
        enter(name)

    workflow = calling(slow_to_connect, on_cancel=on_cancel)
    async with deployed(tmp_path) as site:
        (one,) = await site.workers(1, workflow)
        run = await (await site.join()).start(workflow, LONG, "a")
        await until(lambda: begun, every_s=0.005)
        if not is_straggler:
            site.isolate(one)
        two = await site.join(workflow)
        if is_straggler:
            await in_time(until(lambda: two.runtime.core.table.remembered(LONG)))
            site.isolate(one)
        with pytest.raises(WorkflowFailed, match="no rate"):
            await in_time(run.result())
        site.rejoin(one)
        await in_time(until(one.runtime.runner.may_act))

        may_connect.set()
        await until(lambda: not one.runtime.runner.running, every_s=0.005)

        assert app.entries() == []


@with_one_driver
@with_manual_time
async def test_a_step_that_gives_up_just_before_its_run_returns_is_repeated(app, tmp_path):
    calls, may_connect, has_given_up, may_end = [], *(threading.Event() for _ in range(3))

    @app.step(name="enter")
    async def enter(sql, name: str) -> None:
        await sql.enter(name)

    @functools.wraps(enter)
    def slow(name: str) -> None:
        calls.append(name)
        may_connect.wait(120)
        try:
            enter(name)
        finally:
            has_given_up.set()
            may_end.wait(120)

    workflow = calling(slow)
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, workflow)
        run = await (await site.join()).start(workflow, "a", "a")
        await until(lambda: calls, every_s=0.005)
        site.isolate(worker)
        await in_time(until(lambda: not shards_of(worker)))
        may_connect.set()
        await until(has_given_up.is_set, every_s=0.005)
        site.rejoin(worker)
        await in_time(until(lambda: worker.runtime.core.table.remembered("a")))
        await pass_time(1)

        may_end.set()

        await until(app.entries, every_s=0.005)
        assert (await run.result(), calls) == (None, ["a", "a"])
