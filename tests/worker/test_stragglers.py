"""A shard moves while its long steps go on, and its next owner waits for them (SV-20, SV-21)."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

import fusee
from fusee import Context, workflow
from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from tests.server.scripted import id_in, with_manual_time
from tests.support.steps import Held
from tests.support.waiting import until
from tests.worker.deployment import GRACE_S, LEASE_S, deployed, pass_time, shards_of
from tests.worker.flows import BlockedThread, one_step, takes_two

LONG = id_in({0})
"""An ID of the shard that moves first."""
NEIGHBOUR = next(one for n in range(9999) if shard_of(one := f"other-{n}", SHARD_COUNT) == 0)
KEY = bytes(range(32))
both_moves = pytest.mark.parametrize("closes", [False, True], ids=["join", "drain"])


def step_with(function, **options):
    @workflow(name="one_step")
    async def flow(ctx: Context, name: str) -> int:
        return await ctx.options(**options).step(function, name)

    return flow


async def in_time(claim):
    """Let time pass until a claim holds."""
    while not claim():
        await asyncio.sleep(0.005)
        await pass_time(0.2)


@asynccontextmanager
async def moved(tmp_path, flow, has_begun, *, closes, drain=3000.0, keys=()):
    """Start a run on one worker, and move its shard to another one while its step runs."""
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, flow, takes_two, drain=drain, keys=keys)
        client = await site.join(keys=keys)
        run = await client.start(flow, LONG, "slow")
        await until(has_begun)
        closing = asyncio.ensure_future(old.close()) if closes else None
        new = await site.join(flow, takes_two, keys=keys)
        share = SHARD_COUNT if closes else SHARD_COUNT // 2
        await in_time(lambda: len(shards_of(new)) == share)
        await until(lambda: new.runtime.core.table.remembered(LONG))
        yield SimpleNamespace(site=site, old=old, new=new, client=client, run=run, closing=closing)


@both_moves
@pytest.mark.parametrize("keys", [(), (KEY,)], ids=["plain", "encrypted"])
@with_manual_time
async def test_a_long_step_runs_once_while_its_shard_takes_calls(tmp_path, closes, keys):
    flow = step_with(held := Held(), limit=fusee.Limit("one", 1))
    async with moved(tmp_path, flow, lambda: held.calls, closes=closes, keys=keys) as it:
        other = await it.client.start(takes_two, NEIGHBOUR)
        await other.signal("number", 1)
        await other.signal("number", 2)
        assert await other.result() == [1, 2]
        await pass_time(GRACE_S + 2 * LEASE_S)
        held.give("slow", 7)

        assert await it.run.result() == 7
        assert (held.calls, held.cancelled) == (["slow"], [])
        if closes:
            await it.closing


@both_moves
@with_manual_time
async def test_a_cancellation_reaches_the_function_and_waits_for_its_cleanup(tmp_path, closes):
    held = Held()

    async def tidy(name: str) -> int:
        try:
            return await held(name)
        finally:
            await held("cleanup")

    async with moved(tmp_path, one_step(tidy), lambda: held.calls, closes=closes) as it:
        await it.run.cancel()
        await held.called("cleanup")
        await pass_time(2)
        assert (await it.run.describe()).status == "running"
        held.give("cleanup")

        with pytest.raises(fusee.WorkflowCancelled):
            await it.run.result()
        assert held.calls == ["slow", "cleanup"]


@with_manual_time
async def test_a_termination_stops_the_function_and_so_ends_the_drain(tmp_path):
    async with moved(tmp_path, one_step(held := Held()), lambda: held.calls, closes=True) as it:
        await it.run.terminate()
        await it.closing

        assert held.cancelled == held.calls == ["slow"]


@pytest.mark.parametrize("ending", ["error", "retry after", "timeout", "cut off"])
@with_manual_time
async def test_the_next_call_gets_the_attempt_and_the_heartbeat_details(tmp_path, ending):
    held, seen = Held(), []

    async def resumable(name: str) -> int:
        step = fusee.current_step()
        seen.append((step.attempt, step.details))
        step.heartbeat(await held(name))
        return await held("rest")

    timeout = 30 if ending == "timeout" else None
    flow = step_with(resumable, timeout=timeout, retry=fusee.Retry(attempts=2))
    async with moved(tmp_path, flow, lambda: held.calls, closes=True, drain=50.0):
        held.give("slow", 40)
        await held.called("rest")
        if ending == "error":
            held.fail("rest", OSError("the pool is closed"))
        if ending == "retry after":
            held.fail("rest", fusee.RetryAfter(1))
        await in_time(lambda: len(seen) == 2)

        # An error while the worker closes costs no attempt (DR-11).
        assert seen == [(1, None), (1 if ending in ("error", "cut off") else 2, 40)]


@with_manual_time
async def test_the_start_function_of_a_completion_runs_once(tmp_path):
    held, tokens = Held(), []

    async def begin(completion: fusee.Completion[int]) -> None:
        tokens.append(completion.token)
        await held("slow")

    @workflow
    async def flow(ctx: Context, name: str) -> int:
        return await ctx.await_completion("job", int, begin)

    async with moved(tmp_path, flow, lambda: held.calls, closes=True) as it:
        held.give("slow")
        await it.closing
        await pass_time(2)
        await it.client.complete(tokens[0], 7)

        assert (await it.run.result(), len(tokens)) == (7, 1)


@with_manual_time
async def test_a_thread_runs_once(tmp_path):
    flow = one_step(blocked := BlockedThread())
    async with moved(tmp_path, flow, lambda: blocked.calls, closes=False) as it:
        await pass_time(GRACE_S + 2)
        blocked.may_return[0].set()

        assert (await it.run.result(), blocked.calls) == (1, 1)


@with_manual_time
async def test_the_step_runs_again_when_the_lease_of_its_worker_has_lapsed(tmp_path):
    async with moved(tmp_path, one_step(held := Held()), lambda: held.calls, closes=False) as it:
        it.site.isolate(it.old)
        await in_time(lambda: len(held.calls) == 2)
        held.give("slow", 7)

        assert (await it.run.result(), held.attempts) == (7, [1, 1])
        await it.old.close(drain=0)


@pytest.mark.parametrize("returns", [True, False])
@with_manual_time
async def test_the_owner_waits_across_a_restart_of_the_server(tmp_path, returns):
    async with moved(tmp_path, one_step(held := Held()), lambda: held.calls, closes=False) as it:
        await it.site.stop_server()
        it.site.isolate(it.old)
        await it.site.start_server()
        await in_time(lambda: 0 in shards_of(it.new))
        await pass_time(LEASE_S / 4)
        assert held.calls == ["slow"]
        if returns:
            it.site.rejoin(it.old)
        await pass_time(LEASE_S)
        held.give("slow", 7)

        assert (await it.run.result(), len(held.calls)) == (7, 1 if returns else 2)
        await it.old.close(drain=0)


@both_moves
@with_manual_time
async def test_the_outcome_is_recorded_after_the_next_owner_has_closed_too(tmp_path, closes):
    async with moved(tmp_path, one_step(held := Held()), lambda: held.calls, closes=closes) as it:
        await it.new.close()
        await pass_time(5)
        held.give("slow", 7)
        if closes:
            await it.closing
            await it.site.workers(1, one_step(held))

        assert (await it.run.result(), held.calls) == (7, ["slow"])


@with_manual_time
async def test_workers_that_close_together_record_the_outcomes_of_one_shard(tmp_path):
    async with moved(
        tmp_path, flow := one_step(held := Held()), lambda: held.calls, closes=True
    ) as it:
        second = await it.client.start(flow, NEIGHBOUR, "second")
        await held.called("second")
        closing = asyncio.ensure_future(it.new.close(drain=3000))
        await pass_time(5)
        held.give("slow", 7)
        await it.closing
        held.give("second", 8)
        await closing
        await it.site.workers(1, flow)

        assert (await it.run.result(), await second.result()) == (7, 8)
        assert held.calls == ["slow", "second"]


@with_manual_time
async def test_shards_are_balanced_under_a_steady_load_of_short_steps(tmp_path):
    keys = []

    async def short() -> None:
        keys.append(fusee.current_step().key)
        await asyncio.sleep(0.3)

    @workflow
    async def busy(ctx: Context) -> None:
        while True:
            await ctx.step(short)

    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, busy)
        for shard in range(0, SHARD_COUNT, 4):
            await old.start(busy, id_in({shard}))
        new = await site.join(busy)
        await in_time(lambda: len(shards_of(new)) == len(shards_of(old)) == SHARD_COUNT // 2)

        assert len(keys) == len(set(keys)) > SHARD_COUNT // 4


@pytest.mark.parametrize("has_ended", [False, True])
@with_manual_time
async def test_a_shard_that_is_reclaimed_and_moved_at_once_keeps_its_step(tmp_path, has_ended):
    flow = one_step(held := Held())
    async with deployed(tmp_path) as site:
        (old,) = await site.workers(1, flow)
        run = await old.start(flow, LONG, "slow")
        await held.called("slow")
        site.isolate(old)
        new = await site.join(flow)
        await until(lambda: not shards_of(old))
        if has_ended:
            held.give("slow", 7)
        site.rejoin(old)
        await in_time(lambda: len(shards_of(new)) == SHARD_COUNT // 2)
        assert (held.calls, held.cancelled) == (["slow"], [])
        if not has_ended:
            held.give("slow", 7)

        assert await run.result() == 7


@with_manual_time
async def test_a_cancellation_reaches_a_worker_that_was_disconnected(tmp_path):
    async with moved(tmp_path, one_step(held := Held()), lambda: held.calls, closes=False) as it:
        it.site.isolate(it.old)
        await it.run.cancel()
        await pass_time(2)
        it.site.rejoin(it.old)
        await in_time(lambda: held.cancelled)

        with pytest.raises(fusee.WorkflowCancelled):
            await it.run.result()
        assert held.calls == ["slow"]


@with_manual_time
async def test_a_step_beyond_the_bound_of_stragglers_gets_the_grace_period(tmp_path, monkeypatch):
    monkeypatch.setattr("fusee.worker.stragglers.STRAGGLERS_MAX", 0)
    async with moved(tmp_path, one_step(held := Held()), lambda: held.calls, closes=False) as it:
        await until(lambda: len(held.calls) == 2)
        held.give("slow", 7)

        assert (await it.run.result(), held.cancelled) == (7, ["slow"])
        assert not it.site.server.coordinator.refused
