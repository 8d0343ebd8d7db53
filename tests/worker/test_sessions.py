"""What a worker does when its session ends: restarts, broken connections and silence."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee import Context, Retry, step, workflow
from fusee.base.limits import SHARD_COUNT
from fusee.wire.worker_messages import HeartbeatAck
from fusee.worker.heartbeats import Heartbeats, ServerClock
from tests.server.scripted import id_in, with_manual_time
from tests.support.aio import spin, until
from tests.support.memory_worlds import ManualClock
from tests.support.steps import Held
from tests.worker.deployment import LEASE_S, deployed, pass_time, shards_of
from tests.worker.flows import BlockedThread, one_step, takes_two


async def until_loaded(worker, workflow_id):
    """Wait until a worker has replayed a run, and would have started its steps."""
    table = worker.runtime.core.table
    await until(lambda: (run := table.remembered(workflow_id)) and run.program is not None)
    await worker.count()


@with_manual_time
async def test_a_function_runs_on_through_many_restarts_of_the_server(tmp_path):
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        result = asyncio.ensure_future(worker.run(flow, "a", "charge"))
        await held.called("charge")

        for _ in range(6):  # More than a run may crash in a row.
            await site.stop_server()
            await until(lambda: not shards_of(worker))
            await site.start_server()
            await pass_time(1)
            await until_loaded(worker, "a")
        held.give("charge", 7)

        assert await result == 7
        assert (held.calls, held.cancelled) == (["charge"], [])


def completion_flow(held, tokens):
    """Return a workflow whose start function answers with what `held` gets, unless that is None."""

    async def begin(completion: fusee.Completion[int]) -> fusee.Answer[int] | None:
        tokens.append(completion.token)
        value = await held("begin")
        return None if value is None else fusee.Answer(value)

    @workflow
    async def flow(ctx: Context) -> int:
        return await ctx.await_completion("job", int, begin, timeout="1h")

    return flow


@pytest.mark.parametrize("answer", [None, 7])
@pytest.mark.parametrize("ends", ["without a session", "in the next session"])
@with_manual_time
async def test_a_start_function_runs_on_through_a_restart_of_the_server(tmp_path, ends, answer):
    flow = completion_flow(held := Held(), tokens := [])
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        run = await worker.start(flow, "a")
        await held.called("begin")

        await site.stop_server()
        await until(lambda: not shards_of(worker))
        if ends == "without a session":
            held.give("begin", answer)
        await site.start_server()
        await pass_time(1)
        await run.describe()
        if ends == "in the next session":
            held.give("begin", answer)
        await pass_time(1)
        if answer is None:
            await worker.complete(tokens[0], 7)

        assert await run.result() == 7
        assert (held.calls, held.cancelled) == (["begin"], [])


@with_manual_time
async def test_a_start_function_whose_return_was_not_committed_is_not_called_again(tmp_path):
    flow = completion_flow(held := Held(), tokens := [])
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        run = await worker.start(flow, "a")
        await held.called("begin")

        site.pipe(worker).to_server.hold()
        held.give("begin", None)
        await until(lambda: worker.runtime.core.table.remembered("a").completions)
        site.pipe(worker).to_server.resume(drops=True)
        site.pipe(worker).cut()
        await until(lambda: not shards_of(worker))
        await pass_time(2)
        await worker.complete(tokens[0], 7)

        assert (await run.result(), held.calls) == (7, ["begin"])


@with_manual_time
async def test_a_worker_names_a_step_that_the_end_of_its_session_cuts_off(tmp_path, caplog):
    held, words = Held(), fusee.Stream[str]("words")

    async def talk() -> None:
        await words.write("hello")
        await held("talk")

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.step("talk", talk)

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        await worker.start(flow, "a")
        await held.called("talk")
        await pass_time(1)

        site.pipe(worker).cut()

        await until(lambda: "step 'talk' of run a/1 was cut off by the end" in caplog.text)


@with_manual_time
async def test_a_thread_is_not_started_again_after_a_broken_connection(tmp_path):
    flow = one_step(blocked := BlockedThread())
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        run = await worker.start(flow, "a", "charge")
        await until(lambda: blocked.calls)

        site.pipe(worker).cut()
        await until(lambda: not shards_of(worker))
        await until_loaded(worker, "a")
        blocked.may_return[0].set()

        assert (await run.result(), blocked.calls) == (1, 1)


@pytest.mark.parametrize("lost", ["the server", "the append", "the commit"])
@with_manual_time
async def test_a_finished_function_does_not_run_again(tmp_path, lost):
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        run = await worker.start(flow, "a", "charge")
        await held.called("charge")

        pipe = site.pipe(worker)
        if lost == "the server":
            await site.stop_server()
            await until(lambda: not shards_of(worker))
        else:
            (pipe.to_server if lost == "the append" else pipe.to_worker).hold()
        held.give("charge", 7)
        await spin(30)
        if lost == "the server":
            await site.start_server()
        else:
            pipe.cut()

        assert await run.result() == 7
        assert held.calls == ["charge"]


@with_manual_time
async def test_an_attempt_that_fails_without_a_session_still_counts(tmp_path):
    held = Held()

    @workflow
    async def retried(ctx: Context) -> int:
        return await ctx.options(retry=Retry(attempts=2, initial=0.001)).step(held, "charge")

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, retried)
        run = await worker.start(retried, "a")
        await held.called("charge")

        site.isolate(worker)
        await until(lambda: not shards_of(worker))
        held.fail("charge", ValueError("declined"))
        await spin()
        site.rejoin(worker)
        await held.called("charge")
        held.give("charge", 7)

        assert (await run.result(), held.attempts) == (7, [1, 2])


@with_manual_time
async def test_an_outcome_reaches_the_worker_that_has_taken_the_shard(tmp_path):
    first, second = Held(), Held()
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow := one_step(first))
        # Calls for a shard wait while it moves, so use one that stays when the worker is back.
        stays = id_in({SHARD_COUNT - 1})
        await worker.start(flow, stays, "charge")
        await first.called("charge")
        site.isolate(worker)
        other = await site.join(one_step(second))
        await pass_time(1.2 * LEASE_S)
        await second.called("charge")

        first.give("charge", 7)
        site.rejoin(worker)

        assert await other.get(flow, stays).result() == 7
        assert second.cancelled == ["charge"]


@with_manual_time
async def test_a_function_is_stopped_if_its_run_has_ended_meanwhile(tmp_path):
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, flow)
        await worker.start(flow, "a", "charge")
        await held.called("charge")
        site.isolate(worker)
        other = await site.join(one_step(Held()))
        await pass_time(1.2 * LEASE_S)
        await other.get(flow, "a").terminate()
        assert not held.cancelled

        site.rejoin(worker)
        await pass_time(1.2 * LEASE_S)

        assert held.cancelled == ["charge"]


@with_manual_time
async def test_no_function_starts_once_the_lease_is_not_renewed(tmp_path):
    calls = []

    @step(read_only=True)  # It needs no commit, so only the lease can hold it back.
    async def look() -> None:
        calls.append(1)

    @workflow
    async def later(ctx: Context) -> None:
        await ctx.sleep(1.0)
        await ctx.step(look)

    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, later)
        run = await worker.start(later, "a")
        await run.describe()

        site.pipe(worker).to_server.hold()
        asyncio.get_running_loop().ahead_s += LEASE_S
        await until(lambda: calls or worker.runtime.runner.queued)
        assert not calls
        site.pipe(worker).to_server.resume()

        await run.result()
        assert calls == [1]


@with_manual_time
async def test_a_read_of_an_own_run_waits_for_the_server(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, takes_two)
        run = await worker.start(takes_two, "a")
        await run.describe()

        site.pipe(worker).to_server.hold()
        described = asyncio.ensure_future(run.describe())
        await spin(30)
        assert not described.done()
        site.pipe(worker).to_server.resume()

        assert (await described).status == "running"


@with_manual_time
async def test_a_silent_connection_is_replaced(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, takes_two)
        silent = site.pipe(worker)

        silent.to_worker.hold()
        await pass_time(2.5 * LEASE_S)

        await until(lambda: site.pipe(worker) is not silent and shards_of(worker))
        assert (await worker.start(takes_two, "a")).started_by_me


@with_manual_time
async def test_calls_whose_answers_are_lost_take_effect_once(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, takes_two)
        client = await site.join()

        async def without_first_answer(call):
            site.pipe(client).to_worker.hold()
            task = asyncio.ensure_future(call)
            await spin(30)
            await worker.get(takes_two, "a").describe()
            site.pipe(client).cut()
            return await task

        run = await without_first_answer(client.start(takes_two, "a"))
        await without_first_answer(run.signal("number", 1))
        await run.signal("number", 2)

        assert (run.started_by_me, run.ordinal) == (True, 1)
        assert await run.result() == [1, 2]


@pytest.mark.parametrize(("has_server", "text"), [(True, "no worker"), (False, "not connected")])
@with_manual_time
async def test_a_call_that_gets_no_answer_says_why(tmp_path, has_server, text):
    async with deployed(tmp_path) as site:
        if not has_server:
            await site.stop_server()
        client = await site.join()

        queried = asyncio.ensure_future(client.get(takes_two, "a").query("state"))
        await pass_time(35)

        with pytest.raises(fusee.NoQuorum, match=text):
            await queried


@with_manual_time
async def test_an_engine_stops_if_its_server_has_another_log(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, takes_two)
        result = asyncio.ensure_future((await worker.start(takes_two, "a")).result())

        await site.stop_server()
        await site.start_server("other")

        with pytest.raises(fusee.EngineStopped, match="another log"):
            await result


def test_the_right_to_act_counts_from_the_sending_of_a_heartbeat():
    clock = ManualClock(0)
    heartbeats = Heartbeats(ServerClock(clock), lease_ns=5_000, stamp=1)
    first = heartbeats.take()
    confirmed = []
    heartbeats.confirm(confirmed.append)

    clock.now_us = 4
    heartbeats.on_ack(HeartbeatAck(first.number, 2, 2))

    assert heartbeats.may_act_until_ns == 5_000
    assert not confirmed, "that heartbeat was sent before the read"


@pytest.mark.parametrize(("server_us", "expected_us"), [(105, 110), (500, 500), (50, 60)])
def test_the_time_is_corrected_only_as_far_as_the_server_contradicts_it(server_us, expected_us):
    clock = ServerClock(local := ManualClock(100))

    local.now_us = 110
    clock.correct(server_us, asked_ns=100_000)

    assert clock.wall_us() == expected_us
