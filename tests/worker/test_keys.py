"""A server refuses a worker with a wrong key, and keeps its workers on one key in a rotation."""

from __future__ import annotations

from itertools import permutations

import pytest

from fusee import EngineError
from fusee.admin.status.problems import EngineFacts, problems_of, remedy_of
from fusee.engine.encryption.stored_keys import key_ids_of
from fusee.io.encryption.key_ids import id_of_key
from fusee.server.keys import ABSENCE_NS
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import LEASE_S, deployed, id_of, pass_time, shards_of
from tests.worker.flows import sleeper, takes_two

OLD, NEW, WRONG = (bytes([n]) * 32 for n in range(3))


async def key_of_a_new_run(site, worker, prefix):
    await until(lambda: shards_of(worker))
    run = await worker.start(sleeper, id_of(worker, prefix), 1e6)
    table = site.server.coordinator._core.table
    (key_id,) = key_ids_of(table, table.latest(run.id)) - {None}
    return key_id


async def assert_refused(site, keys, *, needs):
    with pytest.raises(EngineError) as refusal:
        await site.join(sleeper, keys=keys)
    assert f"encrypted with key {id_of_key(needs)}" in str(refusal.value)
    assert f"only key {id_of_key(keys[0])}" in str(refusal.value)


@with_manual_time
async def test_a_wrong_key_is_refused_beside_other_workers_and_after_a_restart(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, sleeper, keys=[OLD])
        await assert_refused(site, [WRONG], needs=OLD)
        await worker.run(sleeper, "a", 0)
        for _ in range(20):  # Their leases push the run out of the newest page of the store.
            await (await site.join(sleeper, keys=[OLD])).close()
        await worker.close()

        await site.stop_server()
        await site.start_server()

        await assert_refused(site, [WRONG], needs=OLD)
        assert site.server.coordinator.refused == {"wrong_key": 1}
        (worker,) = await site.workers(1, sleeper, keys=[OLD])
        assert await worker.get(sleeper, "a").result() == "awake"


@with_manual_time
async def test_a_wrong_key_that_came_first_and_wrote_nothing_locks_nobody_out(tmp_path):
    async with deployed(tmp_path) as site:
        (wrong,) = await site.workers(1, sleeper, keys=[WRONG])
        await wrong.close()

        (worker,) = await site.workers(1, sleeper, keys=[OLD])

        assert await key_of_a_new_run(site, worker, "a") == id_of_key(OLD)


@with_manual_time
async def test_a_waiting_worker_with_another_key_stops_when_encryption_begins(tmp_path):
    async with deployed(tmp_path) as site:
        (wrong,) = await site.workers(1, sleeper, keys=[WRONG], defer_encryption=True)

        await site.join(sleeper, keys=[OLD])
        await until(lambda: wrong.runtime.stopped is not None)

        with pytest.raises(EngineError, match=id_of_key(OLD)):
            await wrong.start(sleeper, "a", 0)


@pytest.mark.parametrize("rings", list(permutations([[OLD], [OLD, NEW], [NEW, OLD]])), ids=range(6))
@with_manual_time
async def test_a_rotation_works_in_any_order_and_ends_with_the_last_old_worker(tmp_path, rings):
    async with deployed(tmp_path) as site:
        (first,) = await site.workers(1, sleeper, takes_two, keys=[OLD])
        client = await site.join(keys=[NEW, OLD])
        runs = [await client.start(takes_two, f"open-{n}") for n in range(6)]

        workers = [await site.join(sleeper, takes_two, keys=ring) for ring in rings]
        last = workers[rings.index([NEW, OLD])]
        assert await key_of_a_new_run(site, last, "during") == id_of_key(OLD)
        for run in runs:
            await run.signal("number", 1)
        for worker in (first, *workers):
            if worker is not last:
                await worker.close()
        await pass_time(1)

        assert await key_of_a_new_run(site, last, "after") == id_of_key(NEW)
        for run in runs:
            await run.signal("number", 2)
            assert await run.result() == [1, 2]
        await assert_refused(site, [OLD], needs=NEW)


@with_manual_time
async def test_the_key_stays_while_a_worker_that_lacks_the_new_one_is_expected_back(tmp_path):
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, sleeper, keys=[OLD])
        await old.start(sleeper, "a", 1e6)
        new = await site.join(sleeper, keys=[NEW, OLD])
        await until(lambda: shards_of(new))

        site.isolate(old)
        await pass_time(LEASE_S / 10)
        site.rejoin(old)
        await pass_time(2)

        assert await key_of_a_new_run(site, old, "b") == id_of_key(OLD)
        assert not site.server.coordinator.refused


@pytest.mark.parametrize("returns", [True, False])
@with_manual_time
async def test_a_lost_worker_without_the_new_key_holds_it_back_for_a_while(tmp_path, returns):
    async with deployed(tmp_path, lease_s=ABSENCE_NS / 1e9 / 4) as site:
        (old,) = await site.workers(1, sleeper, keys=[OLD])
        await old.start(sleeper, "a", 1e6)
        new = await site.join(sleeper, keys=[NEW, OLD])
        await until(lambda: shards_of(new))

        async def pass_absence(tenths):
            for _ in range(2 * tenths):
                await pass_time(ABSENCE_NS / 1e9 / 20)

        site.isolate(old)
        await pass_absence(5)
        await until(lambda: len(shards_of(new)) == 64)
        assert await key_of_a_new_run(site, new, "b") == id_of_key(OLD)
        if returns:
            site.rejoin(old)
            await pass_absence(1)
            assert await key_of_a_new_run(site, old, "c") == id_of_key(OLD)
            await old.close()
        await pass_absence(1 if returns else 6)

        assert await key_of_a_new_run(site, new, "d") == id_of_key(NEW)
        assert not site.server.coordinator.refused


@with_manual_time
async def test_a_server_without_workers_reports_the_last_refusal_until_one_joins(tmp_path):
    def remedy():
        (reason,) = problems_of(EngineFacts(workers=site.server.runtime.backend.report_workers()))
        return remedy_of(reason)

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, sleeper, keys=[OLD])
        await worker.run(sleeper, "a", 0)
        await worker.close()
        await assert_refused(site, [WRONG], needs=OLD)

        assert f"key {id_of_key(OLD)}, and the worker has only key {id_of_key(WRONG)}" in remedy()

        (worker,) = await site.workers(1, sleeper, keys=[OLD])
        await worker.close()
        await pass_time(1)
        assert "refused" not in remedy()
