"""A client's starts and signals with `wait_for_worker=False` (SQ-1 to SQ-8)."""

from __future__ import annotations

import asyncio
import os

import pytest

import fusee
from fusee import Context, Engine, workflow
from fusee.admin.status.engine_status import standalone_status
from fusee.admin.status.problems import EngineFacts, problems_of
from fusee.api.requests import ChangeStoredCallRequest, ListStoredCallsRequest
from fusee.offline.key_usage import read_key_usage
from fusee.runtime.admin_target import OwnerTarget
from tests.server.scripted import with_manual_time
from tests.support.aio import spin, until
from tests.support.locked_store import locked_store
from tests.worker.deployment import deployed, in_time, pass_time
from tests.worker.test_shards import never_done

SECRET = "card-4242-4242"
KEY, OTHER_KEY = os.urandom(32), os.urandom(32)


@workflow
async def collect(ctx: Context, first: str) -> list[str]:
    items = [first]
    while (item := await ctx.wait_for("item")) != "end":
        items.append(item)
    return items


@workflow
async def other(ctx: Context) -> None:
    pass


ORDERS = fusee.Queue("orders", concurrency_per_key=1)
shipped = []


@workflow(queue=ORDERS)
async def ship(ctx: Context) -> None:
    await ctx.step(shipped.append, ctx.info.id)


def stored_in(site):
    return site.server.coordinator.reign.stored


async def listed(client, *, is_refused=False):
    return await client.runtime.client.call(ListStoredCallsRequest(is_refused))


async def send(client, workflow_id, *items):
    run = await client.options(wait_for_worker=False).start(collect, workflow_id, items[0])
    for item in items[1:]:
        await run.signal("item", item)
    return run


@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["clear", "encrypted"])
@with_manual_time
async def test_calls_are_acknowledged_without_a_worker_and_outlive_the_server(
    tmp_path, keys, monkeypatch
):
    monkeypatch.setattr("fusee.server.stored_calls.LOADED_MAX", 7)
    async with deployed(tmp_path) as site:
        client = await site.join(keys=keys)
        runs = [await send(client, f"run-{n}", SECRET, "b", "c", "end") for n in range(10)]
        results = asyncio.gather(*(run.result() for run in runs))
        assert await client.count() == 0
        await site.stop_server()
        assert any(SECRET.encode() in one.read_bytes() for one in files_in(tmp_path)) == (not keys)
        (usage,) = read_key_usage(tmp_path / "data")
        assert (usage.key_id is not None, usage.open) == (bool(keys), 40)

        await site.start_server()
        await site.workers(2, collect, keys=keys)

        assert await in_time(results) == [[SECRET, "b", "c"]] * 10
        assert (await listed(client), stored_in(site).count) == ([], 0)
        assert await client.count() == 10


def files_in(directory):
    return [path for path in directory.rglob("*") if path.is_file()]


@with_manual_time
async def test_a_call_that_follows_a_stored_one_does_not_overtake_it(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, collect)
        client = await site.join()

        await send(client, "run", *map(str, range(20)))
        await client.get(collect, "run").signal("item", "end")

        assert await client.get(collect, "run").result() == list(map(str, range(20)))


@with_manual_time
async def test_a_cancellation_waits_for_the_stored_start_of_its_run(tmp_path):
    async with deployed(tmp_path) as site:
        run = await send(await site.join(), "run", "a")
        cancelled = asyncio.ensure_future(run.cancel())
        await pass_time(5)

        await site.workers(1, collect)
        await in_time(cancelled)

        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()


@with_manual_time
async def test_a_signal_whose_answer_is_lost_does_not_reach_the_next_run(tmp_path):
    async with deployed(tmp_path) as site:
        client = await site.join()
        await send(client, "run", "first", "end")
        await send(client.options(reuse="allow"), "run", "second")
        stored = stored_in(site)
        end = stored._end
        stored._end = lambda call, refusal: None if call.version is None else end(call, refusal)
        (worker,) = await site.workers(1, collect)
        await until(lambda: stored.count == 2)
        assert await worker.get(collect, "run").result() == ["first"]
        direct = await worker.options(reuse="allow").start(collect, "run", "direct")

        await site.stop_server()
        await site.start_server()
        await in_time(until(lambda: stored_in(site).count == 0))
        await direct.signal("item", "last")
        await direct.signal("item", "end")

        assert await direct.result() == ["direct", "last"]


@with_manual_time
async def test_a_signal_id_that_an_earlier_run_had_is_new_for_the_next(tmp_path):
    async with deployed(tmp_path) as site:
        client = await site.join()
        later = client.options(
            wait_for_worker=False, on_conflict="terminate_existing", reuse="allow"
        )
        for first in "ab":
            run = await later.start(collect, "run", first)
            await run.signal("item", "paid", signal_id="paid")
        await run.signal("item", "end")

        await site.workers(1, collect)

        assert await in_time(run.result()) == ["b", "paid"]


@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["clear", "encrypted"])
@with_manual_time
async def test_a_refused_call_is_kept_logged_and_counted_and_can_be_retried(tmp_path, keys, caplog):
    async with deployed(tmp_path) as site:
        client = await site.join(keys=keys)
        await client.options(wait_for_worker=False).get(collect, "run").signal("item", "early")
        run = await send(client, "run", "a")
        await site.workers(1, collect, keys=keys)
        await run.describe()

        (refused,) = await listed(client, is_refused=True)
        assert (refused.workflow_id, refused.kind, refused.name) == ("run", "signal", "item")
        assert refused.error.startswith("RunNotFound")
        assert (refused.error == "RunNotFound") == bool(keys)
        assert "to repeat it, run `fusee calls retry 1`" in caplog.text
        assert stored_in(site).refused_count == 1

        retry = ChangeStoredCallRequest(refused.number, is_refused=True, retries=True)
        assert [await client.runtime.client.call(retry) for _ in range(2)] == [True, False]
        await run.signal("item", "end")

        assert await run.result() == ["a", "early"]
        assert await listed(client, is_refused=True) == []


@with_manual_time
async def test_a_start_waits_for_a_worker_that_has_its_code(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, other)
        client = await site.join()
        run = await send(client, "run", "a", "end")
        await pass_time(3)
        assert "UnknownWorkflow" in (await listed(client))[-1].error

        await site.join(collect, other)

        assert await in_time(run.result()) == ["a"]


def problems_in(site):
    return problems_of(EngineFacts(workers=site.server.runtime.backend.report_workers()))


@pytest.mark.parametrize("remedy", ["deploy", "discard"])
@with_manual_time
async def test_a_call_that_fails_for_a_minute_is_a_problem_until_it_ends(tmp_path, remedy):
    async with deployed(tmp_path) as site:
        await site.workers(1, other)
        client = await site.join()
        await client.options(wait_for_worker=False).start(collect, "run", "a")
        await pass_time(50)
        assert problems_in(site) == ()

        await pass_time(15)
        (problem,) = problems_in(site)
        assert (problem.code, problem.text) == ("stored_calls_stuck", "1 stored call keeps failing")
        assert problem.remedy.startswith("The call for 'run' fails with UnknownWorkflow")

        if remedy == "deploy":
            await site.join(collect, other)
        else:
            (call,) = await listed(client)
            await client.runtime.client.call(ChangeStoredCallRequest(call.number, False, False))
        await in_time(until(lambda: stored_in(site).count == 0))
        assert stored_in(site).stuck() is None


@with_manual_time
async def test_the_time_without_workers_does_not_make_a_call_stuck(tmp_path):
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, other)
        await send(await site.join(), "run", "a")
        await in_time(until(lambda: stored_in(site)._paused))
        await in_time(old.close())
        await pass_time(65)
        assert [one.code for one in problems_in(site)] == ["no_workers"]

        await site.workers(1, other)

        assert problems_in(site) == ()


@with_manual_time
async def test_a_full_server_refuses_calls_until_some_are_discarded(tmp_path, monkeypatch):
    monkeypatch.setattr("fusee.server.stored_calls.WAITING_MAX", 4)
    async with deployed(tmp_path) as site:
        client = await site.join()
        await send(client, "unwanted", "a")
        run = await send(client, "run", "a", "unwanted", "b")
        with pytest.raises(fusee.Overloaded, match="4 stored calls"):
            await run.signal("item", "end")

        for number in (1, 3):
            assert await client.runtime.client.call(ChangeStoredCallRequest(number, False))
        await run.signal("item", "end")
        await site.workers(1, collect)

        assert await in_time(run.result()) == ["a", "b"]
        assert await client.count() == 1


@with_manual_time
async def test_a_nearly_full_disk_refuses_stored_starts_and_keeps_signals(tmp_path, monkeypatch):
    async with deployed(tmp_path) as site:
        client = await site.join()
        run = await send(client, "run", "a")
        with monkeypatch.context() as patch:
            patch.setattr(site.server.runtime.core, "storage_full", True)
            with pytest.raises(fusee.StorageFull, match="nearly full"):
                await send(client, "refused", "a")
            await run.signal("item", "end")
        await site.workers(1, collect)

        assert await in_time(run.result()) == ["a"]
        assert await client.count() == 1


@with_manual_time
async def test_bad_input_is_refused_before_it_is_stored(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, collect, keys=[KEY])
        await worker.start(collect, "earlier", "a")
        await worker.close()
        later = (await site.join(keys=[KEY])).options(wait_for_worker=False)

        with pytest.raises(fusee.PayloadMismatch):
            await later.start(collect, "run")
        with pytest.raises(fusee.KeyMissing, match="which this client lacks"):
            await send(await site.join(keys=[OTHER_KEY]), "run", "a")
        with pytest.raises(fusee.KeyMissing):
            await send(await site.join(), "run", "a")

        assert await listed(later) == []


@with_manual_time
async def test_a_caller_that_waits_for_a_result_learns_of_a_refusal(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, collect)
        client = await site.join()
        await client.start(collect, "run", "a")

        with pytest.raises(fusee.AlreadyRunning):
            await client.options(wait_for_worker=False).run(collect, "run", "b")
        with pytest.raises(fusee.AlreadyRunning):
            await worker.options(wait_for_worker=False).start(collect, "run", "b")


async def no_answer(_question):
    return None


@with_manual_time
async def test_an_engine_warns_of_the_calls_that_a_server_has_left(tmp_path, caplog):
    async with deployed(tmp_path) as site:
        await send(await site.join(), "run", "a")

    async with Engine.open(tmp_path / "data", workflows=[collect]) as engine:
        await spin(5)
        info = OwnerTarget(engine.runtime).info()

    assert "that no worker has executed" in caplog.text
    (problem,) = (await standalone_status(info, no_answer, no_answer)).reasons
    assert (problem.code, problem.text) == ("stored_calls_stuck", "stored calls wait for a server")


@with_manual_time
async def test_an_engine_is_healthy_once_a_worker_has_executed_the_calls(tmp_path):
    async with deployed(tmp_path) as site:
        client = await site.join()
        await send(client, "run", "a")
        await site.workers(1, collect)
        await client.get(collect, "run").signal("item", "end")

    async with Engine.open(tmp_path / "data", workflows=[collect]) as engine:
        assert not OwnerTarget(engine.runtime).info().has_left_calls


@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["clear", "encrypted"])
@with_manual_time
async def test_the_stored_starts_of_a_key_are_admitted_in_their_order(tmp_path, keys):
    shipped.clear()
    async with deployed(tmp_path) as site:
        client = await site.join(keys=keys)
        later = client.options(wait_for_worker=False)
        names = {key: [f"{key}-{n}" for n in range(12)] for key in ("anna", "ben")}
        for number in range(12):
            for key, of_key in names.items():
                await later.options(queue=ORDERS.key(key)).start(ship, of_key[number])
            if number == 3:  # No worker has its code, which must not stop the others.
                await later.options(queue=ORDERS.key("anna")).start(other, "stuck")
            if number == 6:
                await site.stop_server()
                await site.start_server()
        assert await client.runtime.client.call(ChangeStoredCallRequest(1, False))
        del names["anna"][0]

        await site.workers(2, ship, keys=keys)
        await in_time(until(lambda: len(shipped) == 23))

        assert {key: [one for one in shipped if key in one] for key in names} == names


@with_manual_time
async def test_a_start_that_finds_its_queue_full_keeps_its_place(tmp_path):
    shipped.clear()
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, ship)
        await worker.queues.set(ORDERS, max_waiting=1)
        await worker.queues.pause(ORDERS)
        later = (await site.join()).options(wait_for_worker=False)
        for name in "ab":
            await later.start(ship, name)
        await in_time(until(lambda: stored_in(site)._paused))
        await pass_time(65)
        assert (stored_in(site).count, problems_in(site)) == (1, ())

        await worker.queues.set(ORDERS, max_waiting=10)
        await later.start(ship, "c")
        await worker.queues.resume(ORDERS)
        await in_time(until(lambda: len(shipped) == 3))

        assert shipped == list("abc")


@with_manual_time
async def test_a_bad_queue_or_debounce_is_refused_before_it_is_stored(tmp_path, monkeypatch):
    async with deployed(tmp_path) as site:
        later = (await site.join()).options(wait_for_worker=False)
        with pytest.raises(fusee.UnknownQueue, match="no queue 'ordres'"):
            await later.options(queue="ordres").start(ship, "misspelt")
        with pytest.raises(fusee.PayloadTooLarge):
            await later.options(debounce=1).start(collect, "large", "a" * 2**20)
        with pytest.raises(ValueError, match="cannot be debounced"):
            await later.options(debounce=1).signal_with_start(collect, "both", "item", "a", "a")
        assert await listed(later) == []

        monkeypatch.setattr("fusee.sdk.queues.DEFINED_NAMES", set())  # As in a web tier.
        run = await later.options(queue="orders").start(ship, "before any worker")
        (worker,) = await site.workers(1, ship)
        await in_time(run.result())
        await worker.close()

        with pytest.raises(fusee.UnknownQueue, match=r"no queue 'exports' \(known: orders\)"):
            await later.options(queue="exports").start(ship, "unknown")
        await later.options(queue="orders").start(ship, "by name")
        await later.options(queue=fusee.Queue("exports")).start(ship, "before its deploy")
        assert len(await listed(later)) == 2


@with_manual_time
async def test_a_worker_without_queues_shows_that_a_queue_is_unknown(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, never_done)
        later = (await site.join()).options(wait_for_worker=False, queue="nowhere")

        with pytest.raises(fusee.UnknownQueue, match="known: none"):
            await later.start(never_done, "run")


@with_manual_time
async def test_a_queue_is_checked_while_the_store_cannot_be_written(tmp_path, monkeypatch):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, ship)
        later = (await site.join()).options(wait_for_worker=False)
        monkeypatch.setattr("fusee.sdk.queues.DEFINED_NAMES", set())  # As in a web tier.
        with locked_store(tmp_path / "data"):
            await in_time(worker.run(ship, "not in the store"))

            run = await later.options(queue="orders").start(ship, "by name")
            with pytest.raises(fusee.UnknownQueue, match=r"known: orders"):
                await later.options(queue="exports").start(ship, "unknown")

            await in_time(run.result())


@workflow(retention="1m")
async def brief(ctx: Context) -> None:
    pass


@pytest.mark.parametrize("expires", [False, True])
@with_manual_time
async def test_a_start_whose_answer_is_lost_is_not_repeated_after_its_run_expires(
    tmp_path, expires
):
    async with deployed(tmp_path) as site:
        client = await site.join()
        await client.options(wait_for_worker=False).start(brief, "run")
        stored_in(site)._end = lambda call, refusal: None  # The answer is lost.
        await site.workers(1, brief)
        await until(lambda: client.count("status = 'completed'"))
        if expires:
            await pass_time(70)
            await in_time(until(client.count, lambda count: count == 0))

        await site.stop_server()
        await site.start_server()
        await in_time(until(lambda: stored_in(site).count == 0))

        assert await client.count("run = 2") == 0
