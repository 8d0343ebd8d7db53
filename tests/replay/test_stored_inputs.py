"""The deploy check decodes the inputs that wait for a build, and counts only proven faults."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

import fusee
from bench.parked import until_parked
from fusee.base.deploy_verdict import DeployState
from fusee.io.host.environment import Environment
from fusee.replay import sample, survey
from fusee.replay.deploy_files import DeployFiles
from fusee.server import Server
from fusee.testing import Replayer
from tests.replay.releases import first, reordered
from tests.replay.test_standalone_check import KEY, leave_orders, opened, refusal, verdict, waits
from tests.support.aio import in_loop
from tests.support.waiting import until

LINE = fusee.Queue("line", concurrency=1)
YEARLY = fusee.Cron("0 0 1 6 *")


@dataclass
class Account:
    id: str


@fusee.workflow(name="job")
async def old_job(ctx: fusee.Context, input: str) -> None:
    await ctx.wait_for("go")


@fusee.workflow(name="job")
async def new_job(ctx: fusee.Context, input: Account) -> None:
    await ctx.wait_for("go")


@fusee.workflow(name="job")
async def wider_job(ctx: fusee.Context, input: Account | str) -> None:
    await ctx.wait_for("go")


@fusee.workflow
async def parent(ctx: fusee.Context) -> None:
    delayed = ctx.options(delay="1h", close_policy="abandon")
    await delayed.child(old_job, "child", "CANARY").started()


async def delayed(engine):
    await engine.options(delay="1h").start(old_job, "a", "CANARY")


async def queued(engine):
    await engine.queues.pause(LINE)
    await engine.options(queue=LINE).start(old_job, "a", "CANARY")


async def debounced(engine):
    await engine.options(debounce="1h").start(old_job, "a", "first")
    await engine.options(debounce="1h").start(old_job, "a", "CANARY")


async def child(engine):
    await engine.run(parent, "parent")


async def scheduled(engine):
    await engine.schedules.put("yearly", YEARLY, old_job, "CANARY")


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@pytest.mark.parametrize("leave", [delayed, queued, debounced, child, scheduled])
@in_loop
async def test_a_build_must_decode_an_input_that_waits(tmp_path, leave, key):
    settings = {"key": key, "queues": [LINE]}
    async with opened(tmp_path, "one", old_job, parent, **settings) as engine:
        await leave(engine)

    text = await refusal(tmp_path, "two", new_job, parent, **settings)
    found = await verdict(tmp_path, "three", wider_job, parent, **settings)

    assert ("schedule yearly (decode)" if leave is scheduled else "(decode)") in text
    assert ("Account" in text) == (key is None)
    assert (found.state, found.checked_runs) == (DeployState.PASSED, 1)


@in_loop
async def test_a_build_must_decode_the_input_of_the_next_run(tmp_path):
    async with opened(tmp_path, "one", wider_job) as engine:
        await waits(engine, wider_job, "a", Account("ann"))
        await engine.options(debounce="1s").start(wider_job, "a", "bob")

    assert "the run that follows a/1 cannot decode" in await refusal(tmp_path, "two", new_job)


async def delay(engine, name, value):
    await engine.options(delay="1h").start(wider_job, name, value)


async def delay_long(engine, name, value):
    text = "x" * survey.JOURNAL_BYTES_MAX
    await delay(engine, name, text if isinstance(value, str) else Account(text))


async def schedule(engine, name, value):
    await engine.schedules.put(name, YEARLY, wider_job, value)


async def follow(engine, name, value):
    await waits(engine, wider_job, name, Account("ann"))
    await engine.options(debounce="1s").start(wider_job, name, value)


@pytest.mark.parametrize("leave", [delay, delay_long, schedule, follow])
@in_loop
async def test_the_check_reads_the_inputs_outside_its_sample(tmp_path, monkeypatch, leave):
    monkeypatch.setattr(sample, "RUNS_PER_PLACE_MAX", 1)
    async with opened(tmp_path, "one", wider_job) as engine:
        for nth in range(9):
            await leave(engine, f"job-{nth}", "rare" if nth == 3 else Account("ann"))

    text = await refusal(tmp_path, "two", new_job)
    found = await verdict(tmp_path, "three", wider_job)

    assert ("job-3" in text, "for 1 run or schedule" in text) == (True, True)
    assert found.outcome.endswith("with 9 of 9 open runs, at 1 of 1 places of waiting")


@in_loop
async def test_the_verdict_says_that_a_bound_has_left_inputs_unread(tmp_path, monkeypatch):
    monkeypatch.setattr(sample, "RUNS_PER_PLACE_MAX", 1)
    monkeypatch.setattr(survey, "INPUTS_MAX", 2)
    async with opened(tmp_path, "one", wider_job) as engine:
        for nth in range(9):
            await delay(engine, f"job-{nth}", "ann")

    found = await verdict(tmp_path, "two", wider_job)

    assert found.outcome.endswith("but may not have read every stored input")


@in_loop
async def test_a_paused_schedule_does_not_count(tmp_path):
    async with opened(tmp_path, "one", old_job) as engine:
        await scheduled(engine)
        await engine.schedules.pause("yearly")

    assert (await verdict(tmp_path, "two", new_job)).state is DeployState.PASSED


@in_loop
async def test_a_schedule_that_already_fails_for_its_input_does_not_count(tmp_path):
    async with opened(tmp_path, "one", old_job) as engine:
        await scheduled(engine)
    async with opened(tmp_path, "two", new_job, deploy_check=False) as engine:
        await engine.schedules.trigger("yearly")
        assert "Account" in (await engine.schedules.describe("yearly")).start_error

    found = await verdict(tmp_path, "three", new_job)

    assert (found.state, found.checked_runs) == (DeployState.PASSED, 0)


async def begun(engine):
    """Leave a parked run. No engine holds it until it is due."""
    engine.runtime.feeder.eviction.park_after_s = 0.01
    await engine.start(old_job, "a", "CANARY")
    await until_parked(engine)


async def accept_new_job(directory, leave, **settings):
    async with opened(directory, "one", old_job, parent, **settings) as engine:
        await leave(engine)
    DeployFiles(directory, Environment()).accept("two")
    for state in (DeployState.ACCEPTED, DeployState.SKIPPED):
        assert (await verdict(directory, "two", new_job, parent, **settings)).state is state


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@pytest.mark.parametrize("leave", [delayed, queued, child, scheduled, begun])
@in_loop
async def test_an_input_counts_only_while_the_serving_build_can_read_it(tmp_path, leave, key):
    settings = {"key": key, "queues": [LINE]}
    await accept_new_job(tmp_path, leave, **settings)

    for build, job, runs in (("three", new_job, 0), ("four", new_job, 0), ("five", wider_job, 1)):
        found = await verdict(tmp_path, build, job, parent, **settings)
        assert (found.state, found.checked_runs) == (DeployState.PASSED, runs)

    assert "(decode)" in await refusal(tmp_path, "six", new_job, parent, **settings)


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_a_schedule_counts_again_once_its_input_is_replaced(tmp_path, key):
    await accept_new_job(tmp_path, scheduled, key=key)
    async with opened(tmp_path, "two", new_job, key=key) as engine:
        await engine.schedules.put("yearly", YEARLY, new_job, Account("ann"))

    assert "schedule yearly (decode)" in await refusal(tmp_path, "three", old_job, key=key)


@pytest.mark.real
@in_loop
async def test_the_input_of_a_child_that_its_own_code_has_not_checked_does_not_count(tmp_path):
    url = f"fusee+unix://{tmp_path}/server.sock"
    async with Server.open(tmp_path), opened(url, "one", parent) as worker:
        await child(worker)

        async with opened(url, "two", parent, new_job) as new:
            await until(lambda: new.runtime.deploy_verdict.state is not DeployState.CHECKING)
            assert new.runtime.deploy_verdict.state is DeployState.PASSED


@in_loop
async def test_a_pending_step_goes_on_with_the_input_that_it_can_decode(tmp_path):
    def build(kind, value):
        def pay(account):
            if kind is str:
                raise fusee.RetryAfter(0.2)
            return account.id

        pay.__annotations__ = {"account": kind}

        @fusee.workflow(name="payout")
        async def payout(ctx: fusee.Context) -> str:
            return await ctx.options(retry=fusee.Retry(None)).step(pay, value)

        return payout

    old, new = build(str, "ann"), build(Account, Account("ann"))
    async with opened(tmp_path, "one", old) as engine:
        await engine.start(old, "a")
        await until(lambda: engine.runtime.core.table.latest("a").attempts)

    async with opened(tmp_path, "two", new, strict=True) as engine:
        assert await engine.get(new, "a").result() == "ann"


def test_a_replay_test_can_select_the_open_runs(tmp_path):
    @in_loop
    async def end_one_of_two():
        await leave_orders(tmp_path, "book", "pen")
        async with opened(tmp_path, "one", first) as engine:
            await engine.get(first, "order-0").terminate()

    end_one_of_two()

    found = [Replayer([reordered], open_only=one).replay_dir(tmp_path) for one in (False, True)]

    assert [sorted(one.different) for one in found] == [["order-0/1", "order-1/1"], ["order-1/1"]]
