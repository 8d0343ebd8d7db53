"""Steps write to streams while their shards move and their workers lose the server."""

import asyncio

import pytest

import fusee
from fusee.record.items import STEP_COUNTS_MAX
from tests.embed.steps.test_pools import embedding, started
from tests.embed.streams.writing import RESTART, entries, out
from tests.server.scripted import with_manual_time
from tests.support.fakes.step_workers import ScriptedWorker
from tests.support.steps import Held
from tests.support.waiting import until
from tests.worker.deployment import deployed, id_of
from tests.worker.flows import one_step
from tests.worker.test_stragglers import KEY, LONG, both_moves, in_time, moved


async def with_time(work):
    task = asyncio.ensure_future(work)
    await in_time(task.done)
    return task.result()


@both_moves
@pytest.mark.parametrize(("keys", "before"), [((), 0), ((KEY,), 2)], ids=["plain", "encrypted"])
@with_manual_time
async def test_a_step_goes_on_writing_after_its_shard_has_moved(tmp_path, closes, keys, before):
    held = Held()

    async def step(name: str) -> int:
        for number in range(3_000):
            if number == before:
                await held(name)
            await out.write(number)
        return 7

    async with moved(tmp_path, one_step(step), lambda: held.calls, closes=closes, keys=keys) as it:
        held.give("slow")

        assert await entries(it.run) == list(range(3_000))
        assert (await it.run.result(), held.calls) == (7, ["slow"])


@with_manual_time
async def test_the_last_worker_records_the_items_of_its_own_step_while_it_closes(tmp_path):
    held = Held()

    async def step(name: str) -> int:
        await out.write("before")
        await held(name)
        await out.write("after")
        return 7

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow := one_step(step), drain=3000.0)
        run = await (await site.join()).start(flow, LONG, "slow")
        await run.latest(out)
        closing = asyncio.ensure_future(worker.close())
        await in_time(lambda: not worker.runtime.core.log.leases)
        held.give("slow")
        await with_time(closing)

        await site.workers(1, flow)
        assert (await entries(run), held.calls) == (["before", "after"], ["slow"])


@pytest.mark.parametrize("writes_again", [False, True])
@with_manual_time
async def test_a_step_whose_count_its_run_has_forgotten_runs_again(tmp_path, writes_again):
    held, others = Held(), []

    async def long() -> None:
        await out.write("first")
        await held("slow")
        if writes_again:
            await out.write("second")

    async def short() -> None:
        await fusee.Stream[int]("short").write(1)
        others.append(1)

    @fusee.workflow
    async def flow(ctx: fusee.Context, name: str) -> None:
        step = ctx.step(long)
        for _ in range(STEP_COUNTS_MAX + 1):
            await ctx.step(short)
        await step

    async with moved(tmp_path, flow, lambda: len(others) > STEP_COUNTS_MAX, closes=False) as it:
        held.give("slow")
        await in_time(lambda: len(held.calls) == 2)
        held.give("slow")

        assert await entries(it.run) == ["first", RESTART, "first"] + ["second"] * writes_again


@with_manual_time
async def test_the_next_owner_fails_a_step_that_passes_the_bound(tmp_path):
    held = Held()

    async def step(name: str) -> int:
        await held(name)
        for number in range(1_001):
            await fusee.Stream[int](str(number)).write(number)
        return await held("never")

    async with moved(tmp_path, one_step(step), lambda: held.calls, closes=False) as it:
        held.give("slow")

        with pytest.raises(fusee.WorkflowFailed, match="StreamLimitExceeded"):
            await it.run.result()
        await until(lambda: held.cancelled == ["never"])


@with_manual_time
async def test_an_owner_that_loses_the_items_of_a_straggler_does_not_keep_its_outcome(tmp_path):
    held = Held()

    async def step(name: str) -> int:
        await held(name)
        await out.write("last")
        return 7

    async with moved(tmp_path, one_step(step), lambda: held.calls, closes=False) as it:
        run, pipe = it.new.runtime.core.table.remembered(LONG), it.site.pipe(it.new)
        pipe.to_server.hold()
        held.give("slow")
        await until(lambda: not run.in_flight)

        pipe.cut()

        assert await with_time(it.run.result()) == 7
        assert (await entries(it.run), held.calls) == (["last"], ["slow"])


@pytest.mark.parametrize("has_written", [False, True])
@with_manual_time
async def test_a_step_whose_items_miss_the_server_runs_again(tmp_path, has_written):
    held = Held()

    async def step(name: str) -> int:
        if has_written:
            await out.write("before")
        await held(name)
        await out.write("after")
        return len(held.calls)

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow := one_step(step))
        run = await worker.start(flow, LONG, "slow")
        await (run.latest(out) if has_written else held.called("slow"))

        await site.stop_server()
        await until(lambda: worker.runtime.core.gate.shut)
        if not has_written:
            held.give("slow")
        await until(lambda: not worker.runtime.runner.running)
        await site.start_server()
        await in_time(lambda: len(held.calls) == 2)
        held.give("slow")

        assert await run.result() == 2
        assert await entries(run) == ["before", RESTART, "before"] * has_written + ["after"]


@pytest.mark.parametrize("event", ["the owner closes", "the server restarts"])
@with_manual_time
async def test_a_remote_step_goes_on_writing_when(event, tmp_path):
    async with deployed(tmp_path) as site:
        owner, _ = await site.workers(2, embedding)
        client, workflow_id = await site.join(), id_of(owner)
        await started(owner, workflow_id)
        worker = ScriptedWorker(client)
        token, _ = await worker.take()
        await worker.write(token, 0, "a")

        if event == "the owner closes":
            await owner.close()
        else:
            await site.stop_server()
            await site.start_server()

        assert await with_time(worker.write(token, 0, "a", "b")) == "recorded"
        assert await with_time(worker.finish(token, value=[1.0], written=2)) == "recorded"
        assert await entries(client.get(embedding, workflow_id)) == ["a", "b"]
