"""A run keeps the rules of its format level. Each test runs at a rule's first level and below."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from uuid import UUID, uuid4

import anyio
import pytest

from fusee import Context, Every, Signal, UpdateFailed, workflow
from fusee.record.kinds import (
    SCHEDULED_SKIPPABLE,
    Continues,
    ErrorSeen,
    MapLimited,
    Patched,
    Scheduled,
    ValueRead,
)
from tests.embed.children.test_derived_ids import meeting, track
from tests.embed.messages.test_bad_signals import account
from tests.embed.replay.test_changed_handlers import with_changed_limit
from tests.embed.replay.test_renamed_parameters import deployed, original, renamed
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened
from tests.support.run_levels import started_at


def from_level(first):
    """Give a test the runs of a rule's first level and of the one before, and say which it has."""

    @pytest.fixture(params=[first - 1, first])
    def has_rule(request):
        with started_at(request.param):
            yield request.param == first

    return has_rule


from_3, from_5, from_6, from_7, from_9 = map(from_level, (3, 5, 6, 7, 9))


@dataclass
class Ticket:
    id: UUID = field(default_factory=uuid4)


async def echo(value: str) -> str:
    return value


async def records_of(code, kind):
    async with opened(flow := workflow(code)) as world:
        await world.finish(world.engine.run(flow, "a"))
        return world.records(kind)


async def is_held_after(old, new):
    """Run `old` up to its wait, deploy `new`, and return whether that holds the run."""
    async with opened(first := workflow(name="flow")(old)) as world:
        await world.engine.start(first, "a")
        await world.settle()
    async with opened(second := workflow(name="flow")(new), log=world.log) as world:
        await (run := world.engine.get(second, "a")).signal("go")
        await world.settle()
        return bool((await run.describe()).held)


@in_loop
async def test_a_value_that_is_read_from_plain_json_is_recorded(from_6):
    @workflow
    async def reads(ctx: Context) -> None:
        await ctx.wait_for(Signal[Ticket]("ticket"))

    async with opened(reads) as world:
        await (await world.engine.start(reads, "a")).signal("ticket", {})
        await world.settle()

        assert bool(world.records(ValueRead)) == from_6


@in_loop
async def test_the_classes_of_an_error_are_recorded(from_7):
    async def catches(ctx: Context) -> None:
        with suppress(Declined):
            await ctx.step(decline)

    assert bool(await records_of(catches, ErrorSeen)) == from_7


class Declined(Exception):
    pass


async def decline() -> None:
    raise Declined


@in_loop
async def test_a_growing_input_is_marked_as_skippable(from_6):
    async def grows(ctx: Context) -> None:
        for more in range(3):
            await ctx.step(size_of, "x" * 5_000 + "y" * more)

    calls = await records_of(grows, Scheduled)

    assert any(call.flags & SCHEDULED_SKIPPABLE for call in calls) == from_6


async def size_of(text: str) -> int:
    return len(text)


@in_loop
async def test_the_limit_of_a_map_is_recorded(from_7):
    async def maps(ctx: Context) -> None:
        await ctx.map(echo, ["a", "b", "c"], max_parallel=2)

    assert bool(await records_of(maps, MapLimited)) == from_7


@in_loop
async def test_an_abandoned_generator_is_closed(from_3):
    @workflow
    async def takes_one(ctx: Context) -> bool:
        closed = []

        async def pages():
            try:
                yield 1
            finally:
                closed.append(True)

        await anext(pages())
        await ctx.step(echo, "later")
        return bool(closed)

    async with opened(takes_one) as world:
        assert await world.finish(world.engine.run(takes_one, "a")) == from_3


@in_loop
async def test_a_thread_of_anyio_is_refused_by_name(from_3):
    @workflow
    async def threads(ctx: Context) -> None:
        limiter = anyio.CapacityLimiter(1)  # It is full, so no thread begins.
        limiter.acquire_on_behalf_of_nowait(object())
        await anyio.to_thread.run_sync(int, limiter=limiter)

    async with opened(threads) as world:
        run = await world.engine.start(threads, "a")
        await world.settle()

        assert ("a thread" in str(await run.describe())) == from_3


@in_loop
async def test_the_next_run_shares_a_backlog_of_signals(from_9):
    @workflow
    async def reader(ctx: Context, is_last: bool) -> int:
        await ctx.wait_for("word" if is_last else "go")
        return 1 if is_last else ctx.continue_as_new(True)

    async with opened(reader) as world:
        run = await world.engine.start(reader, "a", False)
        await run.signal("word", "x" * 100_000)
        await run.signal("go")
        await world.finish(run.result())

        assert [bool(one.shared) for one in world.records(Continues)] == [from_9]


@in_loop
async def test_the_request_of_a_deleted_run_starts_no_other_run(from_9):
    async with opened(track) as world:
        start = world.engine.options(request_id="once").start
        await world.finish((await start(track, "a")).result())
        await world.engine.delete("a")

        (again,) = await asyncio.gather(start(track, "a"), return_exceptions=True)

        assert isinstance(again, Exception) == from_9


@in_loop
async def test_the_next_run_of_a_parent_starts_its_child_again(from_9):
    async with opened(meeting, track) as world:
        again = world.engine.options(reuse="allow")
        await world.finish(again.run(meeting, "m", ["child"]))

        assert await world.finish(again.run(meeting, "m", ["child"])) == [2 if from_9 else 0]


@in_loop
async def test_a_return_while_a_child_runs_holds_the_parent(from_9):
    @workflow
    async def waits(ctx: Context) -> None:
        await ctx.wait_for("never")

    @workflow
    async def forgets(ctx: Context) -> None:
        await ctx.child(waits, "child").started()

    async with opened(forgets, waits) as world:
        run = await world.engine.start(forgets, "a")
        await world.settle()

        assert bool((await run.describe()).held) == from_9


@in_loop
async def test_a_renamed_parameter_holds_the_run(from_6, tmp_path):
    async with deployed(tmp_path, original, renamed, 500) as run:
        await run.signal("go")
        info = await until(run.describe, lambda info: info.held or info.closed_at)

    assert bool(info.held) == from_6


@in_loop
async def test_an_update_that_no_longer_succeeds_holds_the_run(from_6):
    async with with_changed_limit(10, 5) as run:
        info = await until(run.describe, lambda info: info.held or info.closed_at)

    assert bool(info.held) == from_6


@in_loop
async def test_a_read_of_the_time_may_be_removed(from_7):
    async def new(ctx: Context) -> None:
        await ctx.step(echo, "a")
        await ctx.wait_for("go")

    async def old(ctx: Context) -> None:
        ctx.now()
        await new(ctx)

    assert await is_held_after(old, new) != from_7


@in_loop
async def test_a_step_may_gain_a_result(from_7):
    async def nothing() -> None: ...

    async def number() -> int:
        return 1

    def calling(function):
        async def flow(ctx: Context) -> None:
            await ctx.step("work", function)
            await ctx.wait_for("go")

        return flow

    assert await is_held_after(calling(nothing), calling(number)) != from_7


@in_loop
async def test_a_failed_step_of_a_handler_holds_the_run(from_9):
    async with opened(account) as world:
        run = await world.engine.start(account, "a", False)
        await run.signal("deposit", 10)
        await world.settle()

        assert bool((await run.describe()).held) == from_9


@in_loop
async def test_an_older_schedule_records_when_it_gains_the_lane_of_backfills(from_5):
    async with opened(account) as world:
        await world.engine.schedules.put("daily", Every("1d"), account, False)

        assert bool(world.records(Patched)) != from_5


@in_loop
async def test_an_update_handler_may_not_continue_the_run_for_the_workflow(from_5):
    @workflow
    async def rolls(ctx: Context, is_first: bool) -> str:
        following = []

        @ctx.on_update("roll")
        async def _roll() -> None:
            following.append(ctx.continue_as_new(False))

        if is_first:
            await ctx.condition(lambda: following)
        return following[0] if following else "the next run"

    async with opened(rolls, strict=False) as world:
        run = await world.engine.start(rolls, "r", True)
        if from_5:
            with pytest.raises(UpdateFailed, match="handler cannot call"):
                await run.update("roll")
        else:
            await run.update("roll")
            assert await run.result() == "the next run"
