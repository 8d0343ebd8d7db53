"""A chain that works off a backlog of signals writes each about twice, and loses none (CN-10)."""

import asyncio
import shutil

import pytest

from fusee import Context, Engine, ResetRefused, Retry, Signal, WorkflowFailed, workflow
from fusee.record.kinds import Continues, SignalReceived
from fusee.testing import Simulator
from tests.across_workers.cluster import cluster_of
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened, records_in
from tests.support.prefixes import crash_at_every_point

item = Signal[str]("item")
other = Signal[int]("other")
go = Signal[None]("go")
mended = []


@workflow
async def reader(ctx: Context, seen: list[int], count: int, stop_at: int = -1) -> list[int]:
    """Read one item in each run. Wait for `go` at first, and after `stop_at` items."""
    if len(seen) in (0, stop_at):
        await ctx.wait_for(go)
    if len(seen) == count:
        return seen
    number = int(await ctx.wait_for(item))
    return ctx.continue_as_new([*seen, number], count, stop_at)


async def send(run, number, size=30_000):
    await run.signal(item, f"{number:{size}}", signal_id=f"s{number}")


async def start_with_backlog(engine, count, stop_at):
    run = await engine.start(reader, "w", [], count, stop_at)
    for number in range(8):
        await send(run, number)
    await run.signal(go)


async def stopped(engine, count=8, stop_at=3):
    """Return a chain whose open run shares signals with three earlier runs."""
    await start_with_backlog(engine, count, stop_at)
    run = engine.get(reader, "w")
    await until(run.describe, lambda newest: newest.ordinal > stop_at, every_s=0.002)
    return run


@pytest.mark.parametrize("count", [400, 4_000])
@in_loop
async def test_the_log_grows_in_step_with_the_backlog(count):
    @workflow
    async def account(ctx: Context, total: int, left: int) -> int:
        for _ in range(20):
            total += len(await ctx.wait_for(item))
        return ctx.continue_as_new(total, left - 20) if left > 20 else total

    async with opened(account) as world:
        run = await world.engine.start(account, "w", 0, count)
        await run.pause()
        await asyncio.gather(*(run.signal(item, "x" * 1_000) for _ in range(count)))
        await run.resume()
        assert await world.finish(run.result()) == count * 1_000
    assert sum(len(group) for ticket in world.log for group in ticket) < 4_000 * count


@in_loop
async def test_no_crash_loses_or_repeats_a_signal():
    async def story(engine):
        run = await engine.options(request_id="r").start(reader, "w", [], 6)
        for number in range(8):
            await send(run, number)
        await run.signal(go, signal_id="go")
        return await run.result()

    story = await crash_at_every_point([reader], story)
    assert story.result == [*range(6)]
    shared = [one.shared for _, one in records_in(story.log) if type(one) is Continues]
    assert max(one.runs for one in shared if one) > 2


@in_loop
async def test_a_sharing_run_shows_its_signals_keeps_their_order_and_knows_repetitions():
    async with opened(reader) as world:
        run = await stopped(world.engine, count=9)
        assert sum(one.name == "item" for one in world.records(SignalReceived)) == 8 + 2
        for number in (0, 2, 5, 8):
            await send(run, number)
        await run.signal(other, 1)
        assert (await run.describe()).unread_signals == {"item": 6, "other": 1}
        await run.signal(go)
        assert await world.finish(run.result()) == [*range(9)]


@pytest.mark.parametrize("loses_memory", [False, True], ids=["in memory", "after a crash"])
@pytest.mark.parametrize("terminates", [False, True], ids=["open", "terminated"])
@in_loop
async def test_a_reset_has_all_signals(terminates, loses_memory):
    async with opened(reader) as world:
        await stopped(world.engine)
        log = list(world.log)
        if not loses_memory:
            await reset_and_finish(world, terminates)
    if loses_memory:
        async with opened(reader, log=log) as world:
            await reset_and_finish(world, terminates)


async def reset_and_finish(world, terminates):
    run = world.engine.get(reader, "w")
    if terminates:
        await run.terminate()
    again = await run.reset(to=1)
    await send(again, 0)
    assert (await again.describe()).unread_signals == {"item": 5}
    await again.signal(go)
    assert await world.finish(again.result()) == [*range(8)]


@in_loop
async def test_a_retry_has_the_signals_that_the_failed_run_had_not_read():
    async def check(number: int) -> int:
        assert number != 2 or mended
        return number

    @workflow
    async def checker(ctx: Context, seen: list[int]) -> list[int]:
        if not seen:
            await ctx.wait_for(go)
        seen.append(
            await ctx.options(retry=Retry(attempts=1)).step(check, int(await ctx.wait_for(item)))
        )
        return seen if len(seen) == 8 else ctx.continue_as_new(seen)

    mended.clear()
    async with opened(checker) as world:
        run = await world.engine.start(checker, "w", [])
        for number in range(8):
            await send(run, number)
        await run.signal(go)
        with pytest.raises(WorkflowFailed):
            await world.finish(run.result())
        mended.append(True)
        again = await world.engine.get(checker, "w").retry()
        assert await world.finish(again.result()) == [*range(8)]


@in_loop
async def test_a_fork_is_refused_until_the_run_has_its_signals():
    async with opened(reader) as world:
        run = await stopped(world.engine)
        with pytest.raises(ResetRefused, match="stored in other runs; pause it first"):
            await run.reset(to=1, new_id="f")
        await run.pause()
        fork = await run.reset(to=1, new_id="f")
        await fork.signal(go)
        assert await world.finish(fork.result()) == [*range(8)]


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_earlier_runs_can_be_deleted_and_a_copy_of_the_disk_goes_on(tmp_path, key):
    async with Engine.open(tmp_path / "a", workflows=[reader], key=key) as engine:
        await stopped(engine)
    shutil.copytree(tmp_path / "a", tmp_path / "b")
    for name in "ab":
        async with Engine.open(tmp_path / name, workflows=[reader], key=key) as engine:
            for ordinal in (2, 1, 3) if name == "a" else ():
                assert await engine.delete("w", ordinal)
            run = engine.get(reader, "w")
            await send(run, 0)
            await run.signal(go)
            assert await run.result() == [*range(8)]


def test_a_parked_run_lets_the_earlier_ones_expire_and_still_knows_what_they_have_read():
    async def scenario(sim):
        await start_with_backlog(sim.engine, count=9, stop_at=3)
        await sim.advance("400d")
        await sim.restart()
        assert [row.ordinal async for row in sim.engine.runs()] == [4]
        run = sim.engine.get(reader, "w")
        for number in (0, 2, 8):
            await send(run, number)
        await run.signal(go)
        assert await run.result() == [*range(9)]

    Simulator([reader], seed=1).run(scenario)


@in_loop
async def test_another_worker_finds_the_signals(tmp_path):
    async with cluster_of(tmp_path, [reader]) as cluster:
        run = await stopped(cluster.engine)
        before = cluster.sessions
        for worker in (1, 0):
            cluster.end_session(worker)
        await until(lambda: len(cluster.sessions) == 2 and cluster.sessions != before)
        await send(run, 0)
        await run.signal(go)
        assert await run.result() == [*range(8)]
