"""A worker gets no shard until it has passed its deploy check, unless no other can serve."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee.admin.health.checks import ProbeOptions, passes
from fusee.admin.status.problems import EngineFacts, problems_of, remedy_of
from fusee.base.deploy_verdict import DeployState
from fusee.base.limits import SHARD_COUNT
from fusee.runtime.admin_target import OwnerTarget
from tests.replay.releases import SECRET, first, harmless, reordered, second
from tests.replay.test_stored_inputs import delayed, new_job, old_job
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, in_time, pass_time, shards_of

KEY = bytes(range(32))
calls = fusee.Limit("calls", 1)


@fusee.workflow(queue=fusee.Queue("new", concurrency=1))
async def limited(ctx: fusee.Context) -> None:
    await ctx.options(limit=calls).step(asyncio.sleep, 0)


async def soon(claim):
    await in_time(until(claim, every_s=0.001))


async def join(deployment, build, *workflows, **settings):
    """Open a worker, and return it once it has a verdict."""
    worker = await deployment.join(*workflows, build=build, deploy_check=True, **settings)
    await soon(lambda: state_of(worker) is not DeployState.CHECKING)
    return worker


async def serving(deployment, **settings):
    """Return a worker that has all shards, and two orders that wait."""
    old = await join(deployment, "one", first, **settings)
    for name in ("order-1", "order-2"):
        await in_time(old.start(first, name, SECRET))
    await pass_time(2)
    return old


def state_of(worker):
    return worker.runtime.deploy_verdict.state


def probe(worker, name):
    return passes(name, worker._health_monitor().read_vitals(), ProbeOptions())


def operator(deployment):
    return OwnerTarget(deployment.server.engine.runtime)


def problems(deployment):
    return problems_of(EngineFacts(workers=operator(deployment).info().workers))


def holds(deployment):
    return deployment.server.engine.runtime.core.table.hold_reasons()


@with_manual_time
async def test_a_bad_worker_gets_nothing_and_a_good_one_its_share(tmp_path, caplog):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment, keys=[KEY])
        bad = await join(deployment, "two", reordered, keys=[KEY])
        await pass_time(3)

        assert (len(shards_of(old)), len(shards_of(bad))) == (SHARD_COUNT, 0)
        assert not probe(bad, "readyz")
        assert probe(bad, "livez")
        assert not holds(deployment)
        (problem,) = problems(deployment)
        assert problem.code == "deploy_check_failed"
        for part in ("order-1/1", "releases.py:", "accept-build two"):
            assert part in remedy_of(problem)
        assert SECRET not in remedy_of(problem) + caplog.text
        assert b"order-1" not in repr(bad._health_monitor().read_vitals()).encode()

        good = await join(deployment, "three", harmless, keys=[KEY])
        await soon(lambda: len(shards_of(good)) == SHARD_COUNT // 2)
        assert good.runtime.deploy_verdict.checked_runs == 2
        assert probe(good, "deployz")
        assert not shards_of(bad)


@with_manual_time
async def test_a_failed_worker_serves_alone_and_gives_its_shards_back(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        bad = await join(deployment, "two", reordered)
        await in_time(old.close())
        await soon(lambda: len(shards_of(bad)) == SHARD_COUNT)
        await in_time(bad.get(first, "order-1").signal("paid"))
        await soon(lambda: holds(deployment))
        await pass_time(12)

        assert probe(bad, "readyz")
        assert not probe(bad, "deployz")
        assert state_of(await join(deployment, "two", reordered)) is DeployState.FAILED

        back = await join(deployment, "one", first)
        assert state_of(back) is DeployState.PASSED
        await soon(lambda: len(shards_of(back)) == SHARD_COUNT)
        assert await in_time(back.get(first, "order-1").result()) == SECRET


@with_manual_time
async def test_an_accepted_build_serves_and_its_holds_do_not_count_again(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        bad = await join(deployment, "two", reordered)
        operator(deployment).accept_build("two", "ops")
        await soon(lambda: shards_of(bad))
        assert state_of(bad) is DeployState.ACCEPTED
        await in_time(old.close())
        for name in ("order-1", "order-2"):
            await in_time(bad.get(first, name).signal("paid"))
        await soon(lambda: len(holds(deployment)) == 2)

        await in_time(bad.close())
        await deployment.stop_server()
        await deployment.start_server()

        assert state_of(await join(deployment, "three", reordered)) is DeployState.PASSED


@with_manual_time
async def test_an_input_counts_until_no_serving_build_can_read_it(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await join(deployment, "one", old_job)
        await in_time(delayed(old))
        operator(deployment).accept_build("two", "ops")
        accepted = await join(deployment, "two", new_job)
        await soon(lambda: shards_of(accepted))
        await pass_time(3)
        later = await join(deployment, "three", new_job)
        assert state_of(later) is DeployState.FAILED

        await in_time(old.close())
        await soon(lambda: state_of(later) is DeployState.PASSED)


@with_manual_time
async def test_the_serving_build_is_not_checked(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        twin = await join(deployment, "one", first)
        assert state_of(twin) is DeployState.SKIPPED
        await soon(lambda: len(shards_of(twin)) == SHARD_COUNT // 2)
        await pass_time(2)
        for worker in (old, twin):
            await in_time(worker.close())
        assert state_of(await join(deployment, "one", first)) is DeployState.SKIPPED


@with_manual_time
async def test_a_failed_worker_changes_no_version_or_queue_and_passes_when_its_runs_end(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        queued = fusee.workflow(name="queued", queue=fusee.Queue("new", concurrency=1))(second.fn)
        new = await join(deployment, "two", second, queued)
        assert (
            deployment.server.engine.runtime.backend.coordinator.reign.preferred_version("order")
            == "1"
        )
        assert await in_time(old.queues.list()) == []

        for name in ("order-1", "order-2"):
            await in_time(old.get(first, name).signal("paid"))
        await soon(lambda: state_of(new) is DeployState.PASSED and shards_of(new))
        assert [one.name for one in await in_time(old.queues.list())] == ["new"]


@with_manual_time
async def test_a_worker_that_is_checking_can_change_its_own_queue_and_limit(tmp_path):
    async with deployed(tmp_path) as deployment:
        await serving(deployment)
        new = await deployment.join(first, limited, build="two", deploy_check=True)
        assert state_of(new) is DeployState.CHECKING

        await in_time(asyncio.gather(new.queues.pause("new"), new.limits.set("calls", 2)))

        assert [one.is_paused for one in await in_time(new.queues.list())] == [True]
        with pytest.raises(fusee.UnknownQueue):
            await in_time(new.queues.pause("other"))


@with_manual_time
async def test_a_verdict_outlasts_the_server(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        bad = await join(deployment, "two", reordered)
        deployment.isolate(old)
        await deployment.stop_server()
        await deployment.start_server()
        await soon(lambda: operator(deployment).info().workers.workers)
        deployment.rejoin(old)
        await soon(lambda: len(shards_of(old)) == SHARD_COUNT)
        assert not shards_of(bad)
        assert [one.code for one in problems(deployment)] == ["deploy_check_failed"]


@with_manual_time
async def test_a_failed_worker_waits_for_the_good_one_to_restart(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        bad = await join(deployment, "two", reordered)
        await in_time(old.close())
        await pass_time(25)
        assert not shards_of(bad)
        assert not probe(bad, "readyz")

        back = await join(deployment, "one", first)

        assert state_of(back) is DeployState.SKIPPED
        await soon(lambda: len(shards_of(back)) == SHARD_COUNT)
        assert not holds(deployment)


@with_manual_time
async def test_an_acceptance_ends_the_wait_of_the_last_worker(tmp_path):
    async with deployed(tmp_path) as deployment:
        old = await serving(deployment)
        bad = await join(deployment, "two", reordered)
        await in_time(old.close())

        operator(deployment).accept_build("two", "ops")
        await pass_time(3)

        await until(lambda: shards_of(bad))  # The clock stands still, so the wait cannot run out.
        assert (state_of(bad), len(shards_of(bad))) == (DeployState.ACCEPTED, SHARD_COUNT)


@with_manual_time
async def test_a_build_without_the_setting_ends_the_exemption_of_the_one_before(tmp_path):
    async with deployed(tmp_path) as deployment:
        await in_time((await serving(deployment)).close())
        unchecked = await deployment.join(first, second, build="two")
        await in_time(unchecked.start(second, "new", "pen"))
        await in_time(unchecked.close())

        assert state_of(await join(deployment, "one", first)) is DeployState.FAILED
