"""The bounds of a queue hold over all workers, while shards move and the server restarts."""

from __future__ import annotations

import asyncio
import os

import pytest

from fusee import Overloaded, UnknownQueue
from fusee.engine.timers import QUEUES_POSITION
from tests.admin.status.test_queue_deadlocks import MEMBERS, credit, pay_each_other, transfer
from tests.compat.level_7_runs import assembly, infos_of, piece
from tests.embed.runs.test_debounce import SINGLE, index, slow
from tests.embed.runs.test_queues import SHORT, SLOW, TWO, go, job, stamp, use_of
from tests.server.scripted import with_manual_time
from tests.support.aio import spin, until
from tests.worker.deployment import deployed, id_of, in_time


async def until_use(engine, queue, use):
    await until(lambda: use_of(engine, queue), lambda found: found == use, every_s=0.002)


@with_manual_time
async def test_workers_share_the_slots_also_after_a_restart_of_the_server(tmp_path):
    async with deployed(tmp_path) as site:
        one, two = await site.workers(2, job)
        names = [id_of(worker, prefix) for prefix in "abc" for worker in (one, two)]
        runs = [await one.options(queue=TWO).start(job, name) for name in names]
        await in_time(until_use(two, TWO, (2, 4)))

        await site.stop_server()
        await site.start_server()
        await in_time(runs[0].signal(go, "end"))

        await in_time(until_use(two, TWO, (2, 3)))
        states = [(await run.describe()).state for run in runs[1:]]
        assert states == ["waiting"] * 2 + ["queued"] * 3


@with_manual_time
async def test_the_next_owner_records_an_admission_that_a_lost_worker_never_got(tmp_path):
    async with deployed(tmp_path) as site:
        one, two = await site.workers(2, job)
        await one.queues.pause(TWO)
        run = await one.options(queue=TWO).start(job, id_of(two))
        await run.signal(go, "end")
        site.pipe(two).to_worker.hold()
        await one.queues.resume(TWO)
        await until(site.pipe(two).to_worker.held_bytes, lambda held: b"admit" in held)

        site.isolate(two)

        assert await in_time(run.result()) == "end"
        await in_time(until_use(one, TWO, (0, 0)))


@with_manual_time
async def test_max_waiting_holds_for_starts_that_reach_different_workers_at_once(tmp_path):
    async with deployed(tmp_path) as site:
        one, _ = await site.workers(2, job)
        starts = (one.options(queue=SHORT).start(job, f"run-{n}") for n in range(20))

        results = await in_time(asyncio.gather(*starts, return_exceptions=True))

        assert [type(result) for result in results].count(Overloaded) == 17
        await in_time(until_use(one, SHORT, (2, 1)))


@with_manual_time
async def test_a_server_without_workers_lists_queues_and_stops_their_runs(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, job, slow)
        for name in "abcde":
            await worker.options(queue=TWO).start(job, name)
        await worker.start(slow, "debounced", "first")
        await worker.options(debounce="1s").start(slow, "debounced", "last")
        await in_time(until_use(worker, TWO, (2, 3)))
        await worker.close()
        client = await site.join()

        await in_time(client.get(job, "a").terminate())
        await in_time(client.get(job, "c").terminate())
        await in_time(client.get(job, "d").cancel())
        with pytest.raises(Overloaded, match="a debounced start follows"):
            await in_time(client.get(slow, "debounced").terminate())
        assert await use_of(client, TWO) == (1, 2)

        await site.workers(1, job, slow)
        await in_time(until_use(client, TWO, (2, 0)))
        assert (await client.get(job, "d").describe()).status == "cancelled"


@with_manual_time
async def test_a_backlog_goes_on_after_a_restart_at_which_no_run_had_a_slot(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, stamp)
        runs = [await worker.options(queue=SLOW).start(stamp, name) for name in "abc"]
        await in_time(until_use(worker, SLOW, (0, 1)))

        await site.stop_server()
        await site.start_server()

        times = [await in_time(run.result()) for run in runs]
        assert times[2] - times[0] >= 9.9  # The restart has not refilled the bucket either.
        assert await use_of(worker, SLOW) == (0, 0)


@with_manual_time
async def test_a_client_that_has_not_connected_yet_stores_a_start_encrypted_and_whole(tmp_path):
    secret, keys = "card-4242-4242", [os.urandom(32)]
    async with deployed(tmp_path) as site:
        await site.stop_server()
        later = (await site.join(keys=keys)).options(wait_for_worker=False)
        starts = asyncio.gather(
            later.start(index, "plain", secret),
            later.options(queue=SINGLE).start(index, "queued", secret),
        )
        await spin(10)

        await site.start_server()
        runs = await in_time(starts)

        files = [path for path in tmp_path.rglob("*") if path.is_file()]
        assert not any(secret.encode() in path.read_bytes() for path in files)
        await site.workers(1, index, keys=keys)
        assert [(await in_time(run.result()))[0] for run in runs] == [secret] * 2


@with_manual_time
async def test_the_result_of_a_stored_debounced_start_is_not_that_of_an_older_input(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, slow)
        older = await worker.start(slow, "doc", "older")
        later = (await site.join()).options(wait_for_worker=False, debounce="1s")
        run = await later.start(slow, "doc", "newer")
        result = asyncio.ensure_future(run.result())
        await run.describe()
        await spin(50)

        await older.signal(go, "end")
        assert await older.result() == "older"
        await run.signal(go, "end")

        assert await in_time(result) == "newer"
        assert await in_time(run.result("1m")) == "newer"


@with_manual_time
async def test_a_priority_without_a_queue_is_refused_before_it_is_stored(tmp_path):
    async with deployed(tmp_path) as site:
        later = (await site.join()).options(wait_for_worker=False, priority=1)

        with pytest.raises(UnknownQueue, match="need a queue"):
            await later.start(job, "without")
        await later.start(stamp, "with")

        assert site.server.coordinator.reign.stored.count == 1


@with_manual_time
async def test_a_commit_that_comes_after_the_end_of_the_reign_arms_no_timer(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, job)
        coordinator = site.server.coordinator
        log, core = coordinator.reign.log, coordinator.reign._core
        follow, late = log.on_folded, []
        log.on_folded = late.extend
        await worker.options(queue=TWO).start(job, "a")

        coordinator.end_reign()
        follow(late)

        assert late
        assert QUEUES_POSITION not in [key.position for key in core.timers.live]


@with_manual_time
async def test_a_server_without_the_key_finds_a_deadlock_across_its_workers(tmp_path):
    async with deployed(tmp_path) as site:
        worker, _ = await site.workers(2, transfer, credit, keys=[os.urandom(32)])
        queues = site.server.runtime.core.queues
        runs = await pay_each_other(worker)

        assert await in_time(until(queues.deadlocks, every_s=0.002)) == [MEMBERS]

        await runs[0].cancel()
        await in_time(until(lambda: not queues.deadlocks(), every_s=0.002))


@with_manual_time
async def test_a_server_without_the_key_lends_slots_once_also_after_its_restart(tmp_path):
    async with deployed(tmp_path) as site:
        workers = await site.workers(2, assembly, piece, keys=[os.urandom(32)])
        runs = [await one.start(assembly, id_of(one, "a")) for one in workers]
        for run in runs:
            await run.signal("go", "go")
        await in_time(until(workers[0].queues.list, lambda infos: infos_of(infos) == (4, 2)))

        await site.stop_server()
        await site.start_server()

        assert infos_of(await in_time(workers[0].queues.list())) == (4, 2)
        for workflow_id in (f"{run.id}-{number}" for run in runs for number in (1, 2)):
            await in_time(workers[0].get(piece, workflow_id).signal("go", "done"))
        assert [await in_time(run.result()) for run in runs] == [["done", "done"]] * 2
