"""Workers with different code: no order of a deploy fails a run or refuses a call (SV-18, 19)."""

from __future__ import annotations

import asyncio
from itertools import count

import pytest

import fusee
from fusee.api.requests import StartRequest
from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from fusee.base.worker_report import MissingCode
from fusee.client.schedules import ScheduleClient
from fusee.client.schedules import id_of as schedule_id
from fusee.runtime.admin_target import OwnerTarget
from fusee.sdk.schedules.messages import Put
from fusee.sdk.schedules.state import Definition, Timing
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, in_time, shards_of


@fusee.workflow(retention=777)
async def ship(ctx: fusee.Context, number: int) -> int:
    return number


@fusee.workflow(name="ship", version="2")
async def ship_2(ctx: fusee.Context, number: int) -> int:
    return -number


@fusee.workflow
async def pay(ctx: fusee.Context) -> list[int]:
    first = await ctx.child(ship, f"{ctx.info.id}-ship", 1)
    return [first, *await ctx.map(ship, [2, 3])]


@fusee.workflow
async def old_only(ctx: fusee.Context) -> None:
    await ctx.sleep(86_400)


OLD = old_only, fusee.workflow(name="also_old")(old_only.fn)


@fusee.workflow(name="chain")
async def chain_1(ctx: fusee.Context) -> int:
    return ctx.continue_as_new(5, version="2")


@fusee.workflow(name="chain", version="2")
async def chain_2(ctx: fusee.Context, number: int) -> int:
    return number


async def soon(claim):
    await in_time(until(claim, every_s=0.001))


def missing_code(site):
    return site.server.runtime.backend.report_workers().missing_code


async def pin(worker, *workflow_ids):
    """Keep the shards of some IDs with a worker, by open runs that no other worker can run."""
    for workflow_id in workflow_ids:
        shard = shard_of(workflow_id, SHARD_COUNT)
        free = (f"{workflow_id}-pin-{n}" for n in count())
        for workflow in OLD:
            await worker.start(workflow, next(i for i in free if shard_of(i, SHARD_COUNT) == shard))


@with_manual_time
@pytest.mark.parametrize("old_worker_leaves", [False, True])
async def test_a_child_waits_for_a_worker_that_has_its_code(tmp_path, old_worker_leaves):
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, pay)
        client = await site.join()
        run = await client.start(pay, "a")
        await soon(lambda: missing_code(site))

        assert missing_code(site) == [MissingCode("ship", "1", 1, False)]
        assert (await run.describe()).status == "running"
        if old_worker_leaves:
            await old.close()
        await site.join(pay, ship)
        assert await in_time(run.result()) == [1, 2, 3]
        await soon(lambda: not missing_code(site))


@with_manual_time
async def test_a_child_gets_the_newer_version_that_has_replaced_its_function(tmp_path):
    async with deployed(tmp_path) as site:
        (parents,) = await site.workers(1, pay)
        await site.join(ship_2)
        await soon(lambda: parents.runtime.remote_versions.versions("ship"))

        assert await in_time(parents.run(pay, "a")) == [-1, -2, -3]


@with_manual_time
@pytest.mark.parametrize("keys", [(), [bytes(32)]], ids=["plain", "encrypted"])
async def test_starts_succeed_in_a_shard_that_cannot_move_to_their_code(tmp_path, keys):
    if keys:
        pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, *OLD, keys=keys)
        await pin(old, "new", "old", "operator")
        client, new = await site.join(keys=keys), await site.join(ship, keys=keys)
        await soon(lambda: shards_of(new))
        operator = OwnerTarget(client.runtime if keys else site.server.runtime)

        def typed(name, arguments):
            request = StartRequest("operator", name, "", arguments, bytes(16), "fail", "reject")
            return in_time(operator.call(request))

        await in_time(new.start(ship, "new", 1))
        await in_time(old.start(ship, "old", 2))
        with pytest.raises(fusee.PayloadMismatch, match="no parameter 'x'"):
            await typed("ship", b'{"x":3}')
        await typed("ship", b'{"number":3}')
        for engine in (old, client):
            with pytest.raises(fusee.UnknownWorkflow):
                await in_time(engine.start(ship_2, "nobody", 4))
        with pytest.raises(fusee.UnknownWorkflow):
            await typed("nobody", b"")

        await soon(lambda: missing_code(site) == [MissingCode("ship", "1", 3, True)])
        await old.close()
        results = [client.get(ship, name).result() for name in ("new", "old", "operator")]
        assert await in_time(asyncio.gather(*results)) == [1, 2, 3]


@with_manual_time
@pytest.mark.parametrize("is_typed", [False, True], ids=["put", "command"])
async def test_a_schedule_takes_a_workflow_that_only_another_worker_has(tmp_path, is_typed):
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, *OLD)
        name = next(
            one
            for n in count()
            if shard_of(schedule_id(one := f"s{n}"), SHARD_COUNT) == shard_of("a", SHARD_COUNT)
        )
        await pin(old, "a")
        new = await site.join(ship)
        await soon(lambda: shards_of(new))

        if is_typed:
            ids = (str(n) for n in count())
            command = ScheduleClient(OwnerTarget(site.server.runtime), lambda: next(ids))
            put = Put(Definition(Timing(), workflow="ship", input=b"7"), is_plain_json=True)
            assert await in_time(command.put(name, put))
        else:
            assert await in_time(new.schedules.put(name, [], ship, 7))
        with pytest.raises(fusee.UnknownWorkflow):
            await in_time(new.schedules.put(name, [], pay))
        run_id = await in_time(new.schedules.trigger(name))

        assert old.runtime.core.owns(schedule_id(name))
        assert await in_time(new.get(ship, run_id).result()) == 7
        assert site.server.runtime.core.table.latest(run_id).facts().retention_s == 777


@with_manual_time
async def test_a_run_waits_for_the_version_that_takes_the_arguments_of_its_next_run(tmp_path):
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, chain_1)
        run = await old.start(chain_1, "a")
        await soon(lambda: missing_code(site))

        assert missing_code(site) == [MissingCode("chain", "2", 1, False)]
        await site.join(chain_1, chain_2)
        assert await in_time(run.result()) == 5


@with_manual_time
async def test_a_run_can_be_reset_to_a_version_that_only_another_worker_has(tmp_path):
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, ship, *OLD)
        run = await old.start(ship, "a", 1)
        await run.result()
        await pin(old, "a")
        new = await site.join(ship, ship_2)
        await soon(lambda: shards_of(new))

        with pytest.raises(fusee.ResetRefused, match="not registered"):
            await in_time(run.reset(to=1, version="3"))
        await in_time(run.reset(to=1, version="2"))
        await old.close()

        assert await in_time(new.get(ship, "a").result()) == -1
