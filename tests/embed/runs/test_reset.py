"""`run.reset(to=)`: the next run of an ID continues from a position of the journal."""

from __future__ import annotations

import asyncio

import pytest

from fusee import (
    Context,
    Engine,
    QueryFailed,
    ResetNotConfirmed,
    ResetRefused,
    SearchKey,
    Signal,
    Update,
    WorkflowCancelled,
    WorkflowTerminated,
    workflow,
)
from fusee.base.limits import GROUP_BYTES_MAX, MIB
from fusee.record.group import encode_deletion
from fusee.record.kinds import Reset
from tests.support.aio import in_loop
from tests.support.fakes.payments import Bank, review
from tests.support.memory_worlds import groups_of, opened, records_in

note: Signal[str] = Signal[str]("note")
add = Update[int, int]("add")
stage = SearchKey[str]("Stage")


def checkout_of(bank: Bank, version: str = "1"):
    @workflow(version=version)
    async def checkout(ctx: Context) -> list[object]:
        reserved = await ctx.step("reserve", bank.call, "reserve", 1)
        charged = await ctx.step("charge", bank.call, "charge", bank.amount)
        return [reserved, charged, await ctx.wait_for(review), version]

    return checkout


async def started(world, definition, **options):
    run = await world.engine.options(**options).start(definition, "o")
    await world.settle()
    return run


@in_loop
async def test_earlier_results_are_kept_and_later_steps_get_new_keys():
    bank = Bank()
    checkout = checkout_of(bank)
    async with opened(checkout) as world:
        run = await started(world, checkout, memo={"ticket": 7})
        waiter = asyncio.ensure_future(run.result())
        await world.settle()
        bank.amount = 99

        again = await run.reset(to=2, repeat_effects=True)
        await run.signal(review, True)

        assert await waiter == await again.result() == ["reserve 1", "charge 99", True, "1"]
        assert bank.keys == ["o/1/1", "o/1/2", "o/2/2"]
        old, new = await run.describe(), await again.describe()
        assert (old.status, old.close_reason) == ("terminated", "reset as run 2")
        assert (new.reset_position, new.key_ordinals) == (2, [(1, 1), (2, 2)])
        assert new.memo == {"ticket": 7}


@in_loop
async def test_a_reset_that_repeats_effects_names_them_and_changes_nothing():
    async def hang() -> None:
        await asyncio.Event().wait()

    bank = Bank()

    @workflow
    async def pay(ctx: Context) -> None:
        early = ctx.step("early", hang)
        await ctx.options(read_only=True).step("look", bank.call, "look", 1)
        await ctx.step("charge", bank.call, "charge", 1)
        await asyncio.gather(early, ctx.step("ship", hang))

    async with opened(pay) as world:
        run = await started(world, pay)
        tickets = len(world.log)

        with pytest.raises(ResetNotConfirmed) as refused:
            await run.reset(to="look")

        assert [line.strip() for line in str(refused.value).splitlines()[1:-1]] == [
            "step 'early' at position 1 is unfinished and runs again with the same key",
            "step 'charge' at position 3 has finished and runs again with a new key",
            "step 'ship' at position 4 is unfinished, may have had its effect, and runs again with"
            " a new key",
        ]
        assert len(world.log) == tickets


@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ({"to": 5}, ResetRefused, "no position 5; choose one from 1 to 4"),
        ({"to": "refund"}, ResetRefused, "no operation named 'refund'"),
        ({"to": 0}, ValueError, "positions count from 1"),
        ({"to": 1.5}, TypeError, "give a position"),
        ({"to": True}, TypeError, "give a position"),
        ({"to": 3, "reapply": "some"}, ValueError, "'all', 'signals' or 'none'"),
        ({"to": 3, "version": ""}, ValueError, "workflow version"),
        ({"to": 3, "version": "v1"}, ResetRefused, "'v1', which is not registered .*: 1"),
    ],
)
@in_loop
async def test_bad_arguments_are_refused_before_anything_is_recorded(arguments, error, text):
    checkout = checkout_of(Bank())
    async with opened(checkout) as world:
        run = await started(world, checkout)
        tickets = len(world.log)

        with pytest.raises(error, match=text):
            await run.reset(**arguments)

        assert len(world.log) == tickets


@in_loop
async def test_a_finished_run_is_reset_to_another_version_but_only_once():
    bank = Bank()
    first, second = checkout_of(bank), checkout_of(bank, "2")
    async with opened(first, second) as world:
        run = await started(world, first, version="1")
        await run.signal(review, True)
        await run.result()

        again = await run.reset(to=3, version="2")

        assert await again.result() == ["reserve 1", "charge 10", True, "2"]
        assert (await run.describe()).status == "completed"
        with pytest.raises(ResetRefused, match="only the newest run"):
            await run.reset(to=3)


@workflow
async def collector(ctx: Context) -> list[object]:
    seen: list[object] = []

    @ctx.on_update(add)
    async def handle(amount: int) -> int:
        seen.append(amount)
        return len(seen)

    while (text := await ctx.wait_for(note)) != "end":
        seen.append(text)
    return seen


@pytest.mark.parametrize(
    ("reapply", "expected"),
    [("all", ["a", 1, "b", 2, "c"]), ("signals", ["a", "b", "c"]), ("none", ["a"])],
)
@in_loop
async def test_later_signals_and_updates_are_reapplied_in_order(reapply, expected):
    async with opened(collector) as world:
        run = await started(world, collector)
        await run.signal(note, "a", signal_id="a")
        await run.update(add, 1, update_id="one")
        await run.signal(note, "b", signal_id="b")
        await run.update(add, 2, update_id="two")
        await run.signal(note, "c", signal_id="c")
        await world.settle()
        assert [entry.name for entry in await run.journal()][:4] == ["note", "note", "add", "note"]

        again = await run.reset(to=3, reapply=reapply)
        await world.settle()
        await again.signal(note, "a", signal_id="a")
        await again.signal(note, "end")

        assert await again.result() == expected


@in_loop
async def test_an_earlier_timer_keeps_its_due_time_and_one_at_the_position_starts_again():
    bank = Bank()

    @workflow
    async def timers(ctx: Context) -> None:
        early = ctx.sleep("1h")
        await ctx.step(bank.call, "look", 1)
        await asyncio.gather(early, ctx.sleep("1h"))

    async with opened(timers) as world:
        run = await started(world, timers)
        before = [op.next_at for op in (await run.describe()).pending]
        world.advance(600)

        again = await run.reset(to=3)
        await world.settle()

        after = [op.next_at for op in (await again.describe()).pending]
        assert [round((b - a).total_seconds()) for a, b in zip(before, after, strict=True)] == [
            0,
            600,
        ]


@in_loop
async def test_a_reset_revives_a_cancelled_run_and_keeps_a_pause():
    checkout = checkout_of(Bank())
    async with opened(checkout) as world:
        run = await started(world, checkout)
        await run.cancel()
        with pytest.raises(WorkflowCancelled):
            await run.result()

        second = await run.reset(to=4)
        await second.pause()
        third = await second.reset(to=3)

        info = await third.describe()
        assert (info.status, info.cancel_requested, info.paused) == ("running", False, True)
        await third.resume()
        await third.signal(review, False)
        assert (await run.result())[2] is False


@in_loop
async def test_a_run_past_its_time_limit_is_reset_with_a_fresh_one():
    checkout = checkout_of(Bank())
    async with opened(checkout) as world:
        run = await started(world, checkout, timeout="1m")
        world.advance(61)
        await world.settle()

        again = await run.reset(to=3)
        world.advance(59)
        await world.settle()
        assert (await again.describe()).status == "running"
        world.advance(2)
        await world.settle()
        assert (await again.describe()).status == "timed_out"


@workflow
async def staged(ctx: Context) -> str:
    ctx.set_search(stage.set("early"))
    text = await ctx.wait_for(note)
    ctx.set_search(stage.set("late"))
    return text


@pytest.mark.parametrize("key", [None, bytes(range(32))])
@in_loop
async def test_the_copy_is_stored_with_the_search_attributes_of_its_position(tmp_path, key):
    async with Engine.open(tmp_path, workflows=[staged], key=key) as engine:
        run = await engine.start(staged, "o")
        await run.signal(note, "secret")
        await run.result()
        await run.reset(to=2, reapply="none")
        await engine.delete("o", 1)

    async with Engine.open(tmp_path, workflows=[staged], key=key) as engine:
        assert [row.ordinal async for row in engine.runs("Stage = 'early'")] == [2]
        await engine.get(staged, "o").signal(note, "other")
        assert await engine.get(staged, "o").result() == "other"


def bulky_of(calls: list[int]):
    async def fetch(number: int) -> str:
        calls.append(number)
        return str(number) * (MIB - 100)

    @workflow
    async def bulky(ctx: Context) -> list[object]:
        firsts = [(await ctx.step(fetch, number))[0] for number in range(7)]
        return ["".join(firsts), await ctx.wait_for(note), await ctx.wait_for(note)]

    return bulky


async def log_of_long_reset(bulky):
    """Return a log that ends with a reset's copy, and the index of the reset's first ticket."""
    async with opened(bulky) as world:
        run = await started(world, bulky)
        await run.signal(note, "before")
        await world.settle()
        first = len(world.log)
        await run.reset(to=8)
    (reset,) = (record for _, record in records_in(world.log) if type(record) is Reset)
    return world.log[: first + 1 + len(reset.groups)], first


@in_loop
async def test_a_copy_larger_than_a_group_is_finished_after_a_crash_at_any_ticket():
    calls: list[int] = []
    bulky = bulky_of(calls)
    log, first = await log_of_long_reset(bulky)
    sizes = [sum(map(len, ticket)) for ticket in log[first:]]
    assert max(sizes) < GROUP_BYTES_MAX < sum(sizes)

    for kept in range(first + 1, len(log) + 1):
        async with opened(bulky, log=log[:kept]) as world:
            run = world.engine.get(bulky, "o")
            await run.signal(note, "after")

            assert await run.result() == ["0123456", "before", "after"]
            assert world.log[: len(log)] == log
    assert calls == list(range(7))


@in_loop
async def test_a_run_whose_source_is_gone_before_the_copy_is_complete_never_runs():
    calls: list[int] = []
    bulky = bulky_of(calls)
    log, first = await log_of_long_reset(bulky)
    assert groups_of(log[first])[0].ordinal == 1

    async with opened(bulky, log=[*log[: first + 3], [encode_deletion("o", 1)]]) as world:
        run = world.engine.get(bulky, "o")

        with pytest.raises(WorkflowTerminated, match="cannot be completed"):
            await run.result()
        with pytest.raises(QueryFailed, match="has no state, because the copy"):
            await run.query("progress")
        with pytest.raises(ResetRefused, match="only a part of the journal"):
            await run.reset(to=1, repeat_effects=True)
    assert calls == list(range(7))


def test_the_blocking_handle_resets_and_retries():
    bank = Bank()
    checkout = checkout_of(bank)
    with Engine.open(":memory:", workflows=[checkout]) as engine:
        run = engine.sync.start(checkout, "o")
        run.signal(review, True)
        run.result()

        assert run.reset(to=2, repeat_effects=True).result()[2] is True
        with pytest.raises(ResetRefused, match="has ended as completed"):
            run.retry()


@in_loop
async def test_a_reset_delays_a_run_again_that_was_cancelled_during_its_delay() -> None:
    @workflow
    async def late(ctx: Context) -> None:
        await ctx.wait_for("go")

    async with opened(late) as world:
        run = await world.engine.options(delay="1h").start(late, "w")
        await run.cancel()
        await world.settle()

        again = await run.reset(to=1)
        await world.settle()
        assert (await again.describe()).state == "delayed"
        world.advance(3600)
        await again.signal("go")
        await world.settle()

        assert (await again.describe()).status == "completed"
