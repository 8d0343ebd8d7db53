"""Remote steps outlive the failovers of their broker and the moves of their runs."""

import asyncio

import pytest

from fusee.base.limits import STEP_LEASE_S
from fusee.base.measurements import PoolUsage
from fusee.engine.steps.broker import TICKS_PER_LEASE, Broker
from fusee.engine.steps.permits import PermitTable
from fusee.wire.calls import Offer, StepPoll
from tests.embed.group.test_calls import three
from tests.embed.steps.test_pools import embedding, started
from tests.server.scripted import with_manual_time
from tests.support.fakes.step_workers import ScriptedWorker, in_time, pass_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, id_of, shards_of


async def assert_runs_on_alone(engine, token):
    """For longer than an attempt waits for an owner, nothing is handed out or stopped."""
    taking = asyncio.ensure_future(ScriptedWorker(engine, "other").take())
    keeping = asyncio.ensure_future(ScriptedWorker(engine).keep(token))
    await pass_time(4 * STEP_LEASE_S)
    assert (taking.done(), keeping.done()) == (False, False)
    taking.cancel()
    keeping.cancel()


@pytest.mark.parametrize("event", ["the owner closes", "the server restarts", "the session ends"])
@with_manual_time
async def test_an_attempt_goes_on_and_its_outcome_counts_when(event, tmp_path):
    async with deployed(tmp_path) as site:
        owner, _ = await site.workers(2, embedding)
        client, workflow_id = await site.join(), id_of(owner)
        await started(owner, workflow_id)
        token, _ = await ScriptedWorker(client).take()

        if event == "the owner closes":
            await owner.close()
        elif event == "the session ends":
            site.pipe(owner).cut()
        else:
            await site.stop_server()
            await site.start_server()
        await assert_runs_on_alone(client, token)

        assert await in_time(ScriptedWorker(client).finish(token, value=[1.0])) == "recorded"
        assert await client.get(embedding, workflow_id).result() == [1.0]


@pytest.mark.parametrize("limited", [True, "customer-7"])
@pytest.mark.parametrize("event", ["closes", "loses its connection"])
@with_manual_time
async def test_a_running_attempt_keeps_its_permit_when_its_owner(event, limited, tmp_path):
    async with deployed(tmp_path, lease_s=STEP_LEASE_S) as site:
        owner, other = await site.workers(2, embedding)
        worker, ids = ScriptedWorker(other), [id_of(owner), id_of(other)]
        await started(owner, ids[0], limited=limited)
        token, _ = await worker.take()
        await started(other, ids[1], limited=limited)

        running_on = asyncio.ensure_future(assert_runs_on_alone(other, token))
        if event == "closes":
            await owner.close()
        else:
            site.isolate(owner)
        await running_on

        assert await in_time(worker.finish(token, value=[1.0])) == "recorded"
        assert (await in_time(worker.take()))[1]["key"] == f"{ids[1]}/1/1"
        assert [limit.in_use for limit in await other.limits.list()] == [1]


@with_manual_time
async def test_a_shard_moves_at_once_and_its_attempts_keep_their_permits(tmp_path):
    async with deployed(tmp_path) as site:
        (first,) = await site.workers(1, embedding)
        runs = [await started(first, f"run-{n}", limited=True) for n in range(8)]
        worker, owners = ScriptedWorker(site.server), [first]
        token, call = await worker.take()

        while first.runtime.core.owns(call["key"].partition("/")[0]):
            owners.append(await site.join(embedding))
            await until(lambda: len(shards_of(owners[-1])) >= 64 // len(owners))
        await assert_runs_on_alone(site.server, token)

        for _ in runs[1:]:
            assert await worker.finish(token, value=[1.0]) == "recorded"
            token, _ = await in_time(worker.take())
        await worker.finish(token, value=[1.0])
        assert [await run.result() for run in runs] == [[1.0]] * 8


@with_manual_time
async def test_an_outcome_waits_for_the_next_owner_and_is_acknowledged_only_by_its_record(tmp_path):
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, embedding)
        await started(owner)
        worker = ScriptedWorker(site.server)
        token, _ = await worker.take()
        await owner.close()

        assert (await in_time(worker.send(token, value=[1.0]))).status == "pending"
        (successor,) = await site.workers(1, embedding)

        assert await in_time(worker.finish(token, value=[1.0])) == "recorded"
        assert await successor.get(embedding, "a").result() == [1.0]


@with_manual_time
async def test_the_next_primary_of_a_group_attaches_to_the_attempt_that_a_backup_has_passed_on():
    async with three(embedding) as (group, replicas):
        backup = replicas[2].engine
        run = await started(backup)
        token, _ = await in_time(ScriptedWorker(backup).take())

        group.elect(replicas[1])
        await group.settle()
        await assert_runs_on_alone(backup, token)

        assert await in_time(ScriptedWorker(backup).finish(token, value=[1.0])) == "recorded"
        assert await run.result() == [1.0]


@with_manual_time
async def test_each_next_primary_counts_the_permit_of_a_running_attempt():
    async with three(embedding) as (group, replicas):
        backup = replicas[2].engine
        worker = ScriptedWorker(backup)
        await started(backup, limited=True)
        token, _ = await in_time(worker.take())

        for index in (1, 0, 1):
            group.elect(replicas[index])
            await group.settle()
            replicas[index].engine.runtime.runner.permits.end_withholding()
            if index == 0:
                await in_time(started(backup, "new", limited=True))
            await pass_time(STEP_LEASE_S / 2)
            await assert_runs_on_alone(backup, token)

        assert await in_time(worker.finish(token, value=[1.0])) == "recorded"
        assert (await in_time(worker.take()))[1]["key"] == "new/1/1"


def test_a_silent_owner_loses_its_offers_and_the_next_poll_goes_to_another():
    broker = Broker(PermitTable(lambda: 0, print, print, print))
    for owner in ("silent", "alive"):
        broker.offer(owner, 1, [Offer(1, 1, owner, "gpu", "embed", 0, "ready", is_new=True)], 0)
    poll = broker.poll(StepPoll("w", ["gpu"], slots=2), lambda: None)
    assert broker.usage() == {"gpu": PoolUsage(1, 0, 0, processes=1, slots=2)}

    for _ in range(TICKS_PER_LEASE + 1):
        assert broker.events("alive", 0) == []
        broker.tick()
    broker.poll(poll.asked, lambda: None)

    assert [event.kind for event in broker.events("alive", 0)] == ["claim"]
    assert broker.events("silent", 0) is None
    assert broker.offer("silent", 2, [], 0) is None
