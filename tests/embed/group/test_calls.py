"""The primary answers calls made on any replica, and the calls survive a failover."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

import fusee
from fusee import Context, Query, Signal
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    BadQuery,
    EngineStopped,
    NoQuorum,
    OutcomeUnknown,
    Overloaded,
    PayloadMismatch,
    QueryFailed,
    RunNotFound,
    UnknownWorkflow,
    WorkflowFailed,
)
from fusee.base.limits import (
    FORWARDED_CALLS_MAX,
    PAYLOAD_BYTES_MAX,
    WAITING_CALLS_MAX,
    WIRE_FRAME_BYTES_MAX,
)
from fusee.client.retry_queue import PAUSE_S_MAX, TRIES_MAX
from fusee.sdk.workflow import Workflow
from sim.harness.engine_group import Group, InMemoryReplica
from tests.support.aio import LoopAhead, in_loop, in_loop_ahead, spin, until

go = Signal[str]("go")
said = Query[None, str]("said")


@fusee.workflow
async def waiter(ctx: Context, word: str) -> str:
    def answer() -> str:
        if word == "silent":
            raise LookupError("nothing to say")
        return word

    ctx.on_query(said)(answer)
    return f"{word} {await ctx.wait_for(go)}"


@fusee.workflow
async def doomed(ctx: Context) -> None:
    raise ValueError("on purpose")


@fusee.workflow(name="renamed", version="7")
async def renamed(ctx: Context) -> None:
    """Only some replicas have it."""


@fusee.workflow(name="changed")
async def before(ctx: Context, amount: str) -> str:
    return amount


@fusee.workflow(name="changed")
async def after(ctx: Context, amount: int) -> int:
    return amount


def speech() -> str:
    return "x" * (PAYLOAD_BYTES_MAX - 100)


@fusee.workflow
async def speaker(ctx: Context) -> None:
    for _ in range(3):
        await ctx.step(speech)


@asynccontextmanager
async def three(
    *workflows: Workflow, primary: int = 0, **options
) -> AsyncIterator[tuple[Group, list[InMemoryReplica]]]:
    """Open three engines, one of which leads."""
    group = Group(has_stores=True)
    async with AsyncExitStack() as stack:
        replicas = [
            await stack.enter_async_context(
                group.joined(*(workflows or (waiter, doomed)), **options)
            )
            for _ in range(3)
        ]
        group.elect(replicas[primary])
        await group.settle()
        yield group, replicas


@in_loop
async def test_every_call_on_a_backup_is_answered_by_the_primary():
    async with three() as (group, (primary, backup, _)):
        run = await backup.engine.start(waiter, "a", "hello")
        assert (run.ordinal, run.started_by_me) == (1, True)
        assert await run.query(said) == "hello"
        with pytest.raises(AlreadyRunning) as refused:
            await backup.engine.start(waiter, "a", "again")
        assert refused.value.run.ordinal == 1
        found = await backup.engine.options(on_conflict="use_existing").start(waiter, "a", "other")
        assert (found.started_by_me, found.input_differs) == (False, True)
        here, there = primary.engine.get(waiter, "a"), backup.engine.get(waiter, "a")
        assert await there.describe() == await here.describe()

        await there.signal(go, "now")

        assert await run.result() == await there.result() == "hello now"
        assert await there.journal() == await here.journal()
        with pytest.raises(WorkflowFailed, match="on purpose"):
            await backup.engine.run(doomed, "b")
        with pytest.raises(AlreadyFinished):
            await backup.engine.start(waiter, "a", "once more")
        assert [row.id async for row in backup.engine.runs()] == ["b", "a"]
        with pytest.raises(BadQuery, match="no run has 'stauts'"):
            await backup.engine.count("NOT stauts = 1")
        with pytest.raises(RunNotFound):
            await backup.engine.get(waiter, "nobody").result()
        silent = await backup.engine.start(waiter, "c", "silent")
        with pytest.raises(QueryFailed) as failed:
            await silent.query(said)
        assert isinstance(failed.value.__cause__, LookupError)
        assert not group.primary.undecided


@in_loop
async def test_who_waits_for_a_result_hears_it_from_the_next_primary():
    async with three() as (group, (first, second, third)):
        run = await third.engine.start(waiter, "a", "hello")
        waiting = [asyncio.ensure_future(run.result()) for _ in range(50)]
        waiting += [
            asyncio.ensure_future(replica.engine.get(waiter, "a").result())
            for replica in (first, second)
        ]
        sent = third.line.sent
        await spin()
        assert third.line.sent == sent + 1, "all that wait on a replica share one question"

        group.elect(second)
        await group.settle()
        await third.engine.get(waiter, "a").signal(go, "then")

        assert set(await asyncio.gather(*waiting)) == {"hello then"}


@in_loop
async def test_a_start_that_finds_no_primary_waits_for_one():
    async with three() as (group, (first, second, third)):
        group.depose()
        starting = [
            asyncio.ensure_future(replica.engine.start(waiter, f"by {replica.slot}", "x"))
            for replica in (first, second, third)
        ]
        await spin(30)
        assert not any(task.done() for task in starting)

        group.elect(second)

        assert [run.ordinal for run in await asyncio.gather(*starting)] == [1, 1, 1]


@pytest.mark.parametrize("surviving", [0, 1])
@in_loop
async def test_a_start_whose_primary_dies_is_one_start(surviving):
    async with three() as (group, (first, second, third)):
        group.pace = lambda: False  # Nothing is decided any more.
        starting = asyncio.ensure_future(third.engine.start(waiter, "a", "hello"))
        await until(lambda: first.undecided)
        group.pace = lambda: True
        group.cut(0, 2)

        group.elect(second, surviving)

        run = await starting
        assert (run.ordinal, run.started_by_me) == (1, True)
        table = second.engine.runtime.core.table
        assert [row.ordinal for row in table.all()] == [1]


@in_loop
async def test_a_primary_without_a_quorum_answers_nothing_from_the_past():
    async with three() as (group, (first, second, third)):
        await first.engine.start(waiter, "a", "hello")
        first.has_quorum = False
        asking = [
            asyncio.ensure_future(replica.engine.get(waiter, "a").describe())
            for replica in (first, third)
        ]
        missing = asyncio.ensure_future(first.engine.get(waiter, "b").describe())
        await spin(50)
        assert not any(task.done() for task in (*asking, missing))

        group.elect(second)

        assert [info.id for info in await asyncio.gather(*asking)] == ["a", "a"]
        with pytest.raises(RunNotFound):
            await missing


@in_loop_ahead
async def test_after_half_a_minute_nobody_knows(loop: LoopAhead):
    """A call that may have been carried out is unknown; one that never left did nothing."""
    async with three() as (group, (first, second, third)):
        run = await third.engine.start(waiter, "c", "hello")
        group.pace = lambda: False
        engine = third.engine.options(request_id="order 7")
        began = asyncio.ensure_future(engine.start(waiter, "a", "hello"))
        signalled = asyncio.ensure_future(run.signal(go, "x", signal_id="s 7"))
        await until(lambda: first.undecided)
        group.cut(0, 2)
        group.depose()
        late = asyncio.ensure_future(second.engine.start(waiter, "b", "hello"))
        await spin()
        loop.ahead_s += 31

        with pytest.raises(OutcomeUnknown) as unknown:
            await began
        assert unknown.value.request_id == "order 7"
        with pytest.raises(OutcomeUnknown) as unknown:
            await signalled
        assert unknown.value.request_id == "s 7"
        with pytest.raises(NoQuorum):
            await late


@in_loop_ahead
async def test_while_nobody_answers_some_ask_for_all(loop: LoopAhead):
    """Thousands may wait for a quorum, and must not keep two loops busy with asking for it."""
    count = FORWARDED_CALLS_MAX - 1
    async with three() as (group, (first, second, third)):
        await first.engine.start(waiter, "a", "hello")
        group.depose()
        run = third.engine.get(waiter, "a")
        asking = [asyncio.ensure_future(run.describe()) for _ in range(count)]
        with loop.stopped_clock():
            await spin(50)
            sent = third.line.sent
            for _ in range(20):
                loop.ahead_s += PAUSE_S_MAX
                await spin(50)
        assert not any(task.done() for task in asking)
        assert 0 < third.line.sent - sent <= 20 * TRIES_MAX

        group.elect(second)

        assert {info.id for info in await asyncio.gather(*asking)} == {"a"}


@in_loop_ahead
async def test_a_wait_for_a_result_ends_in_time_though_nobody_leads(loop: LoopAhead):
    async with three() as (group, (_, _, third)):
        group.depose()
        waiting = asyncio.ensure_future(third.engine.get(waiter, "a").result(timeout=2))
        await spin(50)
        loop.ahead_s += 2.1
        await spin(50)
        assert waiting.done()
        with pytest.raises(TimeoutError, match="within 2 s"):
            await waiting


@in_loop_ahead
async def test_calls_that_find_no_primary_have_a_bound(loop: LoopAhead):
    async with three() as (group, (_, _, third)):
        group.depose()
        run = third.engine.get(waiter, "a")
        asking: list[asyncio.Future[object]] = []
        with loop.stopped_clock():  # A call that retries leaves the queue for a moment.
            while len(asking) < WAITING_CALLS_MAX:
                asking += [asyncio.ensure_future(run.describe()) for _ in range(500)]
                await spin()
            with pytest.raises(Overloaded, match="wait for a primary"):
                await run.describe()
        loop.ahead_s += 31
        found = await asyncio.gather(*asking, return_exceptions=True)
        assert {type(error) for error in found} == {NoQuorum}


@in_loop
async def test_a_primary_of_another_release_says_what_it_lacks():
    group = Group()
    async with group.joined(waiter, after) as old, group.joined(waiter, before, renamed) as new:
        group.elect(old)
        await group.settle()
        with pytest.raises(UnknownWorkflow, match=r"renamed@7 .* replica-0 .*versions: none"):
            await new.engine.options(on_conflict="terminate_existing").start(renamed, "a")
        with pytest.raises(PayloadMismatch, match="replica-0"):
            await new.engine.start(before, "a", "ten")
        assert old.engine.runtime.core.table.latest("a") is None


@in_loop
async def test_calls_on_their_way_have_a_bound():
    async with three() as (_, (first, _, third)):
        first.has_quorum = False
        asking = [
            asyncio.ensure_future(third.engine.get(waiter, "a").describe())
            for _ in range(FORWARDED_CALLS_MAX)
        ]
        await spin()
        with pytest.raises(Overloaded):
            await third.engine.get(waiter, "a").describe()
        for task in asking:
            task.cancel()
        await spin()
        first.has_quorum = True
        with pytest.raises(RunNotFound):
            await third.engine.get(waiter, "a").describe()


@in_loop
async def test_an_answer_larger_than_a_frame_is_the_same_on_every_replica():
    async with three(speaker) as (_, (first, _, third)):
        await third.engine.start(speaker, "a")
        await third.engine.get(speaker, "a").result()
        journal = await third.engine.get(speaker, "a").journal()
        assert sum(len(entry.outcome or "") for entry in journal) > WIRE_FRAME_BYTES_MAX
        assert journal == await first.engine.get(speaker, "a").journal()


@in_loop
async def test_a_member_that_talks_nonsense_is_hung_up_on():
    async with three() as (group, (first, _, third)):
        third.line.send(0, b"nonsense")
        await until(lambda: first.line.refused)
        assert [slot for slot, _ in first.line.refused] == [2]
        group.mend()
        assert (await third.engine.start(waiter, "a", "hello")).ordinal == 1


@in_loop
async def test_a_primary_that_is_deposed_while_it_closes_closes():
    async with three() as (group, (first, second, third)):
        await first.engine.start(waiter, "a", "hello")
        group.pace = lambda: False
        lost = asyncio.ensure_future(third.engine.get(waiter, "a").signal(go, "now"))
        await until(lambda: first.undecided)
        closing = asyncio.ensure_future(first.engine.close())
        await spin()
        group.pace = lambda: True
        group.elect(second)
        await closing
        await lost
        assert await third.engine.get(waiter, "a").result() == "hello now"


@in_loop
async def test_closing_a_replica_ends_its_calls():
    async with three() as (group, (_, _, third)):
        run = await third.engine.start(waiter, "a", "hello")
        waiting = asyncio.ensure_future(run.result())
        group.depose()
        lost = asyncio.ensure_future(third.engine.start(waiter, "b", "hello"))
        await spin()
        await third.engine.close()
        for task in (waiting, lost):
            with pytest.raises(EngineStopped):
                await task


@in_loop
async def test_closing_a_replica_ends_the_calls_that_are_with_the_primary():
    async with three() as (_, (first, _, third)):
        run = await third.engine.start(waiter, "a", "hello")
        first.has_quorum = False  # It answers nothing meanwhile.
        asking = [asyncio.ensure_future(one) for one in (run.result(), run.describe())]
        gone = asyncio.ensure_future(run.describe())
        await spin()
        gone.cancel()
        await third.engine.close()
        await spin()
        assert all(task.done() for task in asking)
        for task in asking:
            with pytest.raises(EngineStopped):
                await task
