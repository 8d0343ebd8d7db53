"""Shards move between workers, and their runs, functions and callers follow."""

from __future__ import annotations

import asyncio
import random
from collections import Counter

import pytest

import fusee
from fusee import Context, workflow
from fusee.base.limits import FORWARDED_CALLS_MAX, SHARD_COUNT
from tests.server.scripted import id_in, with_manual_time
from tests.support.aio import spin, until
from tests.support.steps import Held
from tests.worker.deployment import GRACE_S, deployed, id_of, in_time, pass_time, shards_of
from tests.worker.flows import BlockedThread, one_step, sleeper, takes_two


@pytest.fixture
def without_stragglers(monkeypatch):
    """Every step is beyond the bound of stragglers, and so gets only the grace period."""
    monkeypatch.setattr("fusee.worker.stragglers.STRAGGLERS_MAX", 0)


async def first_to_move(site, worker, *workflows):
    """Return an ID of the shard that a sole worker must give up first when another one joins."""
    pipe = site.pipe(worker)
    pipe.to_server.hold()
    other = await site.join(*workflows)
    await until(lambda: len(shards_of(worker)) < SHARD_COUNT)
    (shard,) = set(range(SHARD_COUNT)) - shards_of(worker)
    await other.close()
    pipe.to_server.resume()
    await until(lambda: len(shards_of(worker)) == SHARD_COUNT)
    return id_in({shard})


@with_manual_time
async def test_a_move_waits_for_a_running_function_and_stalls_no_other_shard(tmp_path, monkeypatch):
    monkeypatch.setattr("fusee.worker.shards.STRAGGLE_S", 3600)  # One write may take over 0.1 s.
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        moving = await first_to_move(site, worker, flow)
        result = asyncio.ensure_future(worker.run(flow, moving, "slow"))
        await held.called("slow")

        other = await site.join(flow)
        await until(lambda: not worker.runtime.core.owns(moving))
        quick = await worker.start(flow, id_of(worker), "quick")
        await held.called("quick")
        held.give("quick", 1)
        assert await quick.result() == 1
        assert not shards_of(other)
        held.give("slow", 7)

        assert await result == 7
        assert other.runtime.core.owns(moving)
        assert (held.calls, held.cancelled) == (["slow", "quick"], [])


@pytest.mark.usefixtures("without_stragglers")
@with_manual_time
async def test_a_function_that_outlasts_the_grace_runs_again_on_the_next_owner(tmp_path, caplog):
    first, second = Held(), Held()
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow := one_step(first))
        run = await worker.start(flow, await first_to_move(site, worker, flow), "slow")
        await first.called("slow")

        await site.join(one_step(second))
        await until(lambda: len(shards_of(worker)) < SHARD_COUNT)
        await pass_time(GRACE_S + 2)
        await second.called("slow")
        second.give("slow", 7)

        assert await run.result() == 7
        assert (first.cancelled, second.attempts, second.keys) == (["slow"], [1], first.keys)
        assert "was cut off by the move of its shard" in caplog.text


@pytest.mark.usefixtures("without_stragglers")
@with_manual_time
async def test_a_thread_that_outlasts_the_grace_still_delivers_its_result(tmp_path):
    flow = one_step(blocked := BlockedThread())
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        run = await worker.start(flow, await first_to_move(site, worker, flow), "slow")
        await until(lambda: blocked.calls)

        await site.join(flow)
        await until(lambda: len(shards_of(worker)) < SHARD_COUNT)
        await pass_time(GRACE_S + 2)
        await until(lambda: blocked.calls == 2)
        blocked.may_return[0].set()

        assert await run.result() == 1
        blocked.may_return[1].set()


@with_manual_time
async def test_closing_gives_up_idle_shards_at_once_and_waits_for_the_busy_one(tmp_path):
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        worker, other = await site.workers(2, flow, drain=300.0)
        run = await other.start(flow, id_of(worker), "slow")
        await held.called("slow")

        closing = asyncio.ensure_future(worker.close())
        await until(lambda: len(shards_of(other)) == SHARD_COUNT - 1)
        assert not closing.done()
        held.give("slow", 7)
        await closing

        assert (await run.result(), held.calls) == (7, ["slow"])


@with_manual_time
async def test_a_worker_that_cuts_functions_off_at_its_close_releases_their_shards(tmp_path):
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        worker, other = await site.workers(2, flow)
        await other.start(flow, id_of(worker), "slow")
        await held.called("slow")

        await worker.close()
        await held.called("slow")

        assert held.cancelled == ["slow"]
        assert not site.server.coordinator.refused


@pytest.mark.parametrize("moves", [False, True])
@with_manual_time
async def test_parked_runs_leave_memory_and_wake_at_their_time(tmp_path, moves):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, sleeper, takes_two)
        client = await site.join()
        near = [await client.start(sleeper, f"near-{n}", 50.0) for n in range(20)]
        far = await client.start(sleeper, "far", 200.0)
        waiting = await client.start(takes_two, "waiting")
        await waiting.signal("number", 1)
        table = worker.runtime.core.table
        for _ in range(30):
            await pass_time(1)
            await client.count()
        assert (list(table.in_memory()), table.open_count) == ([], 0)

        if moves:
            await worker.close()
            await site.workers(2, sleeper, takes_two)
        await waiting.signal("number", 2)
        assert await waiting.result() == [1, 2]
        await pass_time(25)
        assert [await run.result() for run in near] == ["awake"] * 20
        assert (await far.describe()).status == "running"
        await pass_time(150)

        assert await far.result() == "awake"


async def park_all(client, worker):
    while list(worker.runtime.core.table.in_memory()):
        await pass_time(1)
        await client.count()


@with_manual_time
async def test_due_times_that_arrive_after_their_shard_was_given_up_arm_no_timer(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, sleeper)
        client, core = await site.join(), worker.runtime.core
        moving = await first_to_move(site, worker, sleeper)
        await client.start(sleeper, moving, 55.0)
        await park_all(client, worker)
        site.pipe(worker).to_server.hold()
        worker.runtime.scheduler.parking.read_again()
        await site.join(sleeper)
        await until(lambda: not core.owns(moving))

        site.pipe(worker).to_server.resume()
        await until(lambda: not worker.runtime.scheduler.parking.is_reading)

        assert not [key for key in core.timers.live if key.workflow_id]


@workflow
async def never_done(ctx: Context) -> None:
    @ctx.on_update("wait")
    async def on_wait() -> None:
        await ctx.wait_for("never")

    await ctx.wait_for("end")


@with_manual_time
async def test_a_signal_is_refused_in_time_although_its_finishing_run_leaves_memory(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, never_done)
        client = await site.join()
        run = await client.start(never_done, "run")
        await run.start_update("wait")
        await run.signal("end")

        late = asyncio.ensure_future(run.signal("late"))
        await park_all(client, worker)
        assert not late.done()

        with pytest.raises(fusee.WorkflowFinished, match="none of its code can read"):
            await in_time(late)


@with_manual_time
async def test_a_look_up_is_not_answered_from_before_a_later_commit(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, sleeper)
        table = worker.runtime.core.table

        assert await worker.run(sleeper, "a", 0) == "awake"  # Its look-up has found an unused ID.
        table.release_finished()
        assert table.remembered("a") is None
        with pytest.raises(fusee.AlreadyFinished):
            await worker.start(sleeper, "a", 0)
        await worker.delete("a")
        table.release_finished()

        with pytest.raises(fusee.RunNotFound):
            await worker.get(sleeper, "a").describe()


@with_manual_time
async def test_a_client_gets_the_errors_of_the_owner(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, takes_two)
        client = await site.join()
        await client.start(takes_two, "a")

        with pytest.raises(fusee.AlreadyRunning) as refused:
            await client.start(takes_two, "a")
        with pytest.raises(fusee.UnknownWorkflow, match="sleeper@1 is not registered with"):
            await client.start(sleeper, "b", 1.0)

        assert (await refused.value.run.describe()).status == "running"
        assert not shards_of(client)


@with_manual_time
async def test_a_client_may_make_more_calls_at_once_than_it_may_send(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, takes_two)
        client = await site.join()
        run = await client.start(takes_two, "a")

        described = await asyncio.gather(*(run.describe() for _ in range(FORWARDED_CALLS_MAX + 50)))

        assert {info.status for info in described} == {"running"}


@with_manual_time
async def test_lists_show_the_runs_that_a_worker_holds(tmp_path):
    failures = [KeyError("missing")]

    @workflow(hold_on=(KeyError,))
    async def fragile(ctx: Context) -> None:
        if failures:
            raise failures.pop()
        await ctx.wait_for("never")

    async def until_held(count):
        await until(
            lambda: worker.count("held IS NOT NULL"),
            lambda counted: counted.total == count,
            every_s=0.01,
        )

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, fragile)

        run = await worker.start(fragile, "a")
        await until_held(1)
        await run.retry()

        await until_held(0)
        assert (await run.describe()).status == "running"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
@with_manual_time
async def test_each_step_runs_once_while_workers_come_and_go_and_connections_break(tmp_path, seed):
    chance, keys = random.Random(seed), Counter()

    async def effect(number: int) -> int:
        keys[fusee.current_step().key] += 1
        await spin(chance.randrange(20))
        return number + 1

    @workflow
    async def chain(ctx: Context, number: int, rounds: int) -> int:
        for _ in range(10):
            number = await ctx.step(effect, number)
        return ctx.continue_as_new(number, rounds - 1) if rounds > 1 else number

    async def disturb():
        while True:
            await spin(chance.randrange(10, 60))
            if chance.random() < 0.7:
                site.pipe(chance.choice([client, *workers])).cut()
            elif len(workers) < 3:
                workers.append(await site.join(chain, drain=300.0))
            else:
                await until(lambda: workers[0].runtime.controller.leads and shards_of(workers[0]))
                await workers[0].count()
                await asyncio.shield(workers.pop(0).close())
            await pass_time(1)

    async with deployed(tmp_path) as site:
        workers = await site.workers(2, chain, drain=300.0)
        client = await site.join()
        runs = [await client.start(chain, f"run-{n}", 0, 5) for n in range(20)]
        disturbing = asyncio.ensure_future(disturb())

        results = await asyncio.gather(*(run.result() for run in runs))
        disturbing.cancel()
        await asyncio.wait((disturbing,))

        assert results == [50] * 20
        assert (len(keys), set(keys.values())) == (1000, {1})
        assert not set(site.server.coordinator.refused)
