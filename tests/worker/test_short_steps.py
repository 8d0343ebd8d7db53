"""Short steps of a served pool are prefetched, or stay in their owner (RP-22 to RP-24)."""

import asyncio
import os
from collections import Counter

import pytest

import fusee
from fusee import Context, current_step, workflow
from fusee.engine.steps.broker import TICKS_PER_LEASE, Broker
from fusee.engine.steps.permits import PermitTable
from fusee.step_worker import served
from fusee.step_worker.slots import Slots
from fusee.wire.calls import Offer, StepPoll
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, id_of, in_time, pass_time

calls = Counter()
extras = set()
WARM = 20


@pytest.fixture(autouse=True)
def _short_steps(monkeypatch):
    """A busy machine must not make the steps long."""
    monkeypatch.setattr(Slots, "mean_ns", lambda slots, step: 0 if step in slots._means else 10**9)
    calls.clear()
    extras.clear()


@pytest.fixture
def polls(monkeypatch):
    """The requests that the broker gets from step workers."""
    seen, poll = [], Broker.poll
    monkeypatch.setattr(Broker, "poll", lambda *args: seen.append(args[1]) or poll(*args))
    return seen


@fusee.step(pool="p")
async def stamp(action: str = "") -> str:
    step = current_step()
    calls[step.key] += 1
    if not step.is_counted:
        extras.add(step.key)
    if action == "write":
        await fusee.Stream[str]("out").write("item")
    elif action == "sleep":
        await asyncio.sleep(5)
    return step.key


@workflow
async def burst(ctx: Context, count: int, options: dict[str, float]) -> list[str]:
    return await asyncio.gather(*(ctx.options(**options).step(stamp) for _ in range(count)))


@workflow
async def chain(ctx: Context, count: int, last: str = "") -> str:
    for _ in range(count):
        await ctx.step(stamp)
    return await ctx.step(stamp, last)


@pytest.mark.parametrize("keys", [(), [os.urandom(32)]], ids=["plain", "encrypted"])
@with_manual_time
async def test_a_burst_needs_fewer_requests_than_it_has_steps(tmp_path, polls, keys):
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, burst, keys=keys)
        (await site.join(keys=keys)).serve("p", steps=[stamp])

        results = await owner.run(burst, "a", 400, {})

        assert results == [f"a/1/{number}" for number in range(1, 401)]
        assert set(calls.values()) == {1}
        assert len(polls) < 300


@pytest.mark.parametrize("options", [{"timeout": 60}, {"heartbeat": 60}])
@with_manual_time
async def test_a_step_whose_time_runs_from_its_claim_is_not_prefetched(tmp_path, options):
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, burst)
        (await site.join()).serve("p", steps=[stamp])

        await in_time(owner.run(burst, "a", 2 * WARM, options))

        assert (len(calls), extras) == (2 * WARM, set())


def test_only_a_step_that_has_been_short_several_times_may_wait(monkeypatch):
    monkeypatch.undo()
    slots, depths = Slots(2), []
    for took_ms in [*[1] * 8, 100]:
        slots.take()
        slots.release("stamp", took_ms * 10**6 - 1)
        depths.append(slots.depth("stamp"))

    assert depths == [*[0] * 7, 20, 0]


def test_a_prefetched_call_that_lapses_is_no_loss_and_is_not_prefetched_again():
    broker, events = Broker(PermitTable(lambda: 0, print, print, print)), []

    def offer(version, state, **fields):
        one = Offer(1, version, "id", "p", "stamp", 0, state, True, may_wait=True, **fields)
        broker.offer("owner", version, [one], 0)

    offer(1, "ready")
    taken = broker.poll(StepPoll("dead", ["p"], prefetch=8), lambda: None)
    offer(2, "waiting", token="id.1", call=b"{}")
    for _ in range(TICKS_PER_LEASE + 1):
        broker.tick()
        events = broker.events("owner", 0)
    offer(3, "ready")

    assert taken.calls == [("id.1", b"{}")]
    assert (events[-1].kind, events[-1].losses) == ("idle", 0)
    assert not broker.poll(StepPoll("other", ["p"], prefetch=8), lambda: None).claims
    assert broker.poll(StepPoll("other", ["p"], slots=1), lambda: None).claims == 1


@pytest.mark.parametrize("keys", [(), [os.urandom(32)]], ids=["plain", "encrypted"])
@with_manual_time
async def test_a_chain_stays_in_its_owner_and_is_counted(tmp_path, polls, keys):
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, chain, keys=keys)
        owner.serve("p", steps=[stamp])

        assert await owner.run(chain, "a", 199, "write") == "a/1/200"
        requests = len(polls)
        await pass_time(10)

        assert (requests < 50, set(calls.values())) == (True, {1})
        assert site.server.runtime.pool_usage()["p"].started == 200


@with_manual_time
async def test_an_owner_takes_over_a_chain_that_another_process_runs_fast(tmp_path, monkeypatch):
    monkeypatch.setattr(served, "FAST_TRIP_US", 10**9)
    async with deployed(tmp_path) as site:
        (owner,) = await site.workers(1, chain)
        (await site.join()).serve("p", steps=[stamp])
        await owner.run(chain, "first", 0)
        owner.serve("p", steps=[stamp])

        await owner.run(chain, "a", 2 * served.FAST_TRIPS)

        assert f"a/1/{2 * served.FAST_TRIPS}" in extras


@pytest.mark.parametrize("event", ["cancel", "the owner closes", "the server restarts"])
@with_manual_time
async def test_a_direct_call_that_turns_out_long_is_like_any_other(tmp_path, event):
    async with deployed(tmp_path) as site:
        owner, other = await site.workers(2, chain, drain=30.0)
        owner.serve("p", steps=[stamp])
        name = id_of(owner)
        run = await other.start(chain, name, WARM, "sleep")
        await until(lambda: f"{name}/1/{WARM + 1}" in extras)
        other.serve("p", steps=[stamp])

        if event == "cancel":
            await run.cancel()
            with pytest.raises(fusee.WorkflowCancelled):
                await in_time(run.result())
        else:
            if event == "the owner closes":
                await in_time(owner.close())
            else:
                await in_time(site.stop_server())
                await site.start_server()
            assert await in_time(run.result()) == f"{name}/1/{WARM + 1}"
        assert set(calls.values()) == {1}
