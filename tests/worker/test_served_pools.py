"""Workers and clients serve pools over their connections to the server."""

import asyncio
import os
from collections import Counter

import pytest

import fusee
from fusee import Context, current_step, workflow
from fusee.engine.steps.broker import TICKS_PER_LEASE, Broker
from fusee.engine.steps.permits import PermitTable
from fusee.wire.calls import Offer, StepPoll
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, id_of, in_time, pass_time

calls = Counter()


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


def machine(name):
    """Return the step "where" of one process, which takes some time and returns that name."""

    @fusee.step(name="where", pool="p")
    async def where(seconds: float) -> str:
        calls[current_step().key] += 1
        await asyncio.sleep(seconds)
        return name

    return where


WHERE = machine("")


@workflow
async def spread(ctx: Context, count: int, seconds: float) -> list[str]:
    return await asyncio.gather(*(ctx.step(WHERE, seconds) for _ in range(count)))


@workflow
async def sticky(ctx: Context) -> list[str]:
    pool = await ctx.step(WHERE, 0)
    there = ctx.options(pool=pool, pool_timeout=5)
    names = [await there.step(WHERE, 0) for _ in range(5)]
    await ctx.wait_for("go")
    try:
        return [*names, await there.step(WHERE, 0)]
    except fusee.PoolTimeout:
        return [*names, "gone"]


@pytest.mark.parametrize("keys", [(), [os.urandom(32)]], ids=["plain", "encrypted"])
@with_manual_time
async def test_the_steps_of_one_run_use_every_worker_and_a_client(tmp_path, keys):
    async with deployed(tmp_path) as site:
        engines = [*await site.workers(2, spread, keys=keys), await site.join(keys=keys)]
        for name, engine in zip("abc", engines, strict=True):
            engine.serve("p", steps=[machine(name)])

        names = await in_time(engines[0].run(spread, "r", 9, 1))

        assert Counter(names) == {"a": 3, "b": 3, "c": 3}


@with_manual_time
async def test_a_client_without_the_key_leaves_the_steps_to_others(tmp_path, caplog):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, spread, keys=[os.urandom(32)])
        (await site.join()).serve("p", steps=[machine("no key")])
        run = await worker.start(spread, "r", 1, 0)
        await until(lambda: "poll-failed" in caplog.text)

        worker.serve("p", steps=[machine("key")])

        assert await in_time(run.result()) == ["key"]


@with_manual_time
async def test_a_private_pool_keeps_steps_on_one_machine_until_that_is_gone(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, sticky)
        machines = {f"private:{n}": await site.join() for n in range(3)}
        for pool, engine in machines.items():
            engine.serve("p", pool, steps=[machine(pool)])
        run = await worker.start(sticky, "r")
        await until(lambda: calls.total() == 6)
        await pass_time(1)
        await in_time(asyncio.gather(*(one.close() for one in machines.values())))
        await run.signal("go")

        *names, last = await in_time(run.result())

        assert (len(set(names)), last) == (1, "gone")


@pytest.mark.parametrize("event", ["the owner closes", "the other closes", "the server restarts"])
@with_manual_time
async def test_a_served_step_runs_once_when(event, tmp_path):
    async with deployed(tmp_path) as site:
        owner, other = await site.workers(2, spread)
        for engine in (owner, other):
            engine.serve("p", steps=[WHERE])
        await owner.start(spread, workflow_id := id_of(owner), 4, 5)
        await until(lambda: calls.total() == 2)

        if event == "the server restarts":
            await site.stop_server()
            await site.start_server()
        else:
            await in_time((owner if "owner" in event else other).close(drain=10))

        client = await site.join()
        assert len(await in_time(client.get(spread, workflow_id).result())) == 4
        assert list(calls.values()) == [1] * 4


def test_a_step_worker_that_has_not_passed_takes_only_what_no_passed_one_serves():
    broker = Broker(PermitTable(lambda: 0, print, print, print))
    offers = [Offer(n, 1, pool, pool, "s", 0, "ready", is_new=True) for n, pool in enumerate("ab")]
    broker.offer("owner", 1, offers, 0)

    def claimed(worker, **fields):
        """Poll after a tick, and return the numbers of all offers that are claimed so far."""
        broker.tick()
        broker.poll(StepPoll(worker, **fields), lambda: None)
        return {one.number for one in broker.events("owner", 0) if one.kind == "claim"}

    unchecked = {"pools": ["a", "b"], "slots": 1, "is_unchecked": True}
    assert claimed("new", **unchecked) == set(), "a passed one may not have found this broker yet"
    for _ in range(2 * TICKS_PER_LEASE):
        claimed("busy", pools=["a"])
        assert claimed("new", **unchecked) <= {1}
    assert claimed("new", **unchecked) == {1}

    claimed("busy", is_closing=True)

    assert claimed("new", **unchecked) == {0, 1}
