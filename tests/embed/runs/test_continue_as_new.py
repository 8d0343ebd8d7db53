"""Continue-as-new keeps journals short, and callers see one chain of runs."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

import pytest

import fusee
from fusee import Context, Query, Signal, workflow
from fusee.base.errors import (
    Backlogged,
    CodeError,
    PendingAtContinue,
    RunNotFound,
    WorkflowFailed,
    WorkflowFinished,
)
from fusee.base.limits import MIB, UNREAD_SIGNALS_BYTES_MAX
from fusee.embed.engine import Engine
from fusee.engine.commands import signal as signal_command
from fusee.engine.ops.wait import signals_of
from fusee.engine.reports.describe import RunStatus
from fusee.engine.runs.run_state import FinishedRun
from fusee.record.kinds import Closed, Continues, SignalReceived, StartedWithHeaders
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import groups_of, opened, records_in
from tests.support.prefixes import Ledger, crash_at_every_point

word: Signal[str] = Signal[str]("word")
other: Signal[str] = Signal[str]("other")
heard: Query[None, list[str]] = Query[None, list[str]]("heard")
ledger = Ledger()


async def note(text: str) -> str:
    ledger.note()
    return text


@workflow
async def reader(ctx: Context, count: int, seen: list[str]) -> list[str]:
    """Reads one word a run."""
    ctx.on_query(heard)(lambda: seen)
    seen = [*seen, await ctx.step(note, await ctx.wait_for(word))]
    if len(seen) < count:
        return ctx.continue_as_new(count, seen)
    return seen


async def four_words(engine: Engine) -> list[str]:
    run = await engine.options(request_id="r").start(reader, "w", 4, [])
    for text in ("a", "b", "c", "d"):
        await run.signal(word, text, signal_id=text)
    return await run.result()


@in_loop
async def test_a_crash_at_any_append_changes_nothing_of_a_chain() -> None:
    story = await crash_at_every_point([reader], four_words, ledger)

    assert story.result == ["a", "b", "c", "d"]
    assert len(story.log) > 12, "the scenario has shrunk"


@in_loop
async def test_the_end_and_the_next_start_are_one_atomic_group() -> None:
    async with opened(reader) as world:
        await world.finish(four_words(world.engine))

    for ticket in world.log:
        kinds = [type(record) for _, record in records_in([ticket])]
        if Continues in kinds:
            assert kinds == [Closed, StartedWithHeaders, Continues]
            old, new = groups_of(ticket)
            assert new.ordinal == old.ordinal + 1
        else:
            assert kinds.count(StartedWithHeaders) + kinds.count(Closed) <= 1


@in_loop
async def test_every_handle_leads_to_the_present_run_and_tells_of_its_own() -> None:
    async with opened(reader) as world:
        first = await world.engine.start(reader, "w", 3, [])
        await first.signal(word, "a")
        await world.settle()

        assert await first.query(heard) == ["a"]
        info, now = await first.describe(), await world.engine.get(reader, "w").describe()
        assert (info.ordinal, info.status, info.continued_as) == (1, RunStatus.CONTINUED, 2)
        assert (now.ordinal, now.status, now.continued_as) == (2, RunStatus.RUNNING, None)

        await first.signal(word, "b")
        await first.signal(word, "c")
        assert await first.result() == ["a", "b", "c"]
        with pytest.raises(WorkflowFinished, match="w/3 has finished"):
            await first.signal(word, "d")


@in_loop
async def test_a_request_leads_to_its_chain_and_to_no_other_run() -> None:
    async with opened(reader) as world:
        await world.finish(four_words(world.engine))
        again = await world.engine.options(request_id="r").start(reader, "w", 4, [])
        assert (again.ordinal, again.started_by_me, again.input_differs) == (1, True, False)

        await world.engine.options(request_id="s", reuse="allow").start(reader, "w", 1, [])

        again = await world.engine.options(request_id="r").start(reader, "w", 4, [])
        assert again.ordinal == 1
        assert await again.result() == ["a", "b", "c", "d"], "another run has the ID now"


@in_loop
async def test_a_signal_that_comes_again_is_known_to_the_whole_chain() -> None:
    async with opened(reader, strict=False) as world:
        run = await world.engine.start(reader, "w", 3, [])
        for text in ("a", "a", "b", "a", "b"):
            await run.signal(word, text, signal_id=text)
            await world.settle()
        assert await run.query(heard) == ["a", "b"]
        log = world.log
    async with opened(reader, log=log, strict=False) as world:
        run = world.engine.get(reader, "w")
        await run.signal(word, "another text", signal_id="a")
        await run.signal(word, "c", signal_id="c")
        assert await run.result() == ["a", "b", "c"]
        await run.signal(word, "a", signal_id="a")
        with pytest.raises(WorkflowFinished):
            await run.signal(word, "d", signal_id="d")


# ---------------------------------------------------------------- unread signals

LARGE = 400_000


@workflow
async def late_reader(ctx: Context, runs: int) -> list[str]:
    """Reads nothing until its last run."""
    if runs:
        await ctx.wait_for(other)
        return ctx.continue_as_new(runs - 1)
    return [(await ctx.wait_for(word))[:1] for _ in range(5)]


async def large_words(engine: Engine) -> list[str]:
    run = await engine.options(request_id="r").start(late_reader, "w", 2)
    for text in "abcd":
        await run.signal(word, text * LARGE, signal_id=text)
    for text in "12":
        await run.signal(other, text, signal_id=text)
    await run.signal(word, "e", signal_id="e")
    return await run.result()


@in_loop
async def test_large_unread_signals_move_on_in_bounded_groups_and_survive_any_crash() -> None:
    story = await crash_at_every_point([late_reader], large_words)

    assert story.result == ["a", "b", "c", "d", "e"]
    sizes = [sum(map(len, ticket)) for ticket in story.log]
    assert max(sizes) < 1.1 * MIB


@pytest.mark.stays("where in the log a run goes on")
@in_loop
async def test_a_signal_that_comes_before_the_older_ones_have_moved_is_read_after_them() -> None:
    async with opened(late_reader) as world:
        await world.finish(large_words(world.engine))
    (cut, *_) = [n for n, t in enumerate(world.log, 1) if Continues in map(type, _records(t))]
    async with opened(late_reader, log=world.log[:cut]) as world:
        signal_command.signal(world.core, "w", None, "word", "new", b'"n"')
        assert [type(r) for r in _records(world.log[-1])] == [SignalReceived]

        await world.engine.get(late_reader, "w").signal(other, "2", signal_id="2")

        assert await world.engine.get(late_reader, "w").result() == ["a", "b", "c", "d", "n"]


def _records(ticket: list[bytes]) -> list[Any]:
    return [record for _, record in records_in([ticket])]


@in_loop
async def test_unread_signals_are_bounded_in_bytes_too() -> None:
    async with opened(late_reader) as world:
        await world.engine.start(late_reader, "w", 1)
        await world.settle()
        signals = signals_of(world.core, world.run_of("w"))
        signals.unread_bytes = UNREAD_SIGNALS_BYTES_MAX - 3
        with pytest.raises(Backlogged, match="64 MiB of unread signals; it must read some first"):
            await world.engine.get(late_reader, "w").signal(word, "ab")


# ---------------------------------------------------------------- what is refused


@workflow
async def hasty(ctx: Context, how: str) -> str:
    if how == "done":
        return how
    op = ctx.step(note if how != "read-only" else fusee.step(read_only=True)(_look), "x")
    if how == "catches":
        with pytest.raises(PendingAtContinue) as refused:
            ctx.continue_as_new("done")  # fusee: ignore
        assert refused.value.steps == ("note",)
        await op
    return ctx.continue_as_new("done")


async def _look(text: str) -> str:
    return text


@in_loop
async def test_a_run_does_not_continue_while_its_steps_are_under_way() -> None:
    async with opened(hasty) as world:
        with pytest.raises(
            WorkflowFailed, match="while steps of it are under way: 'note'"
        ) as raised:
            await world.engine.run(hasty, "w", "at once")
        assert isinstance(raised.value.__cause__, PendingAtContinue)
        assert await world.engine.run(hasty, "v", "catches") == "done"
        assert await world.engine.run(hasty, "u", "read-only") == "done"


@workflow
async def forgetful(ctx: Context, times: int) -> str | None:
    await ctx.step(note, "x")
    if times:
        ctx.continue_as_new(times - 1)  # fusee: ignore
    return None


def test_a_continuation_that_is_not_returned_is_told_loudly(caplog) -> None:
    @in_loop
    async def claim() -> None:
        async with opened(forgetful, strict=False) as world:
            with pytest.raises(WorkflowFailed, match="write `return ctx.continue_as_new") as raised:
                await world.engine.run(forgetful, "w", 1)
            assert isinstance(raised.value.__cause__, CodeError)

    with caplog.at_level(logging.ERROR, "fusee.workflow"):
        claim()
    assert "does nothing unless the workflow returns it" in caplog.text
    assert "[work-after-continue]" in caplog.text
    assert "test_continue_as_new.py" in caplog.text


@in_loop
async def test_arguments_that_do_not_fit_fail_the_run_and_say_which() -> None:
    @workflow
    async def wrong(ctx: Context, count: int) -> int:
        return ctx.continue_as_new("many")

    async with opened(wrong) as world:
        with pytest.raises(WorkflowFailed, match="count"):
            await world.engine.run(wrong, "w", 1)


@in_loop
async def test_a_run_may_continue_as_another_version() -> None:
    @workflow(name="order")
    async def old(ctx: Context, text: str) -> str:
        return ctx.continue_as_new("x", version=text)

    @workflow(name="order", version="2")
    async def new(ctx: Context, text: str, more: str = "y") -> str:
        return text + more

    async with opened(old, new) as world:
        old_run = await world.engine.start(new, "none", "a", "b")
        assert await old_run.result() == "ab"
    async with opened(old) as world:
        run = await world.engine.start(old, "w", "2")
        await world.settle()
        info = await world.engine.get("order", "w").describe()
        assert (info.version, info.held) == ("2", "no-code")
        log = world.log
    async with opened(old, new, log=log) as world:
        run = world.engine.get(new, "w")
        assert await run.result() == "xy"


# ---------------------------------------------------------------- a long life


@workflow
async def endless(ctx: Context, number: int, last: int) -> int:
    for _ in range(3):
        number = await ctx.step(_next, number)
    if number < last:
        return ctx.continue_as_new(number, last)
    await ctx.wait_for(word)
    return number


async def _next(number: int) -> int:
    return number + 1


@in_loop
async def test_a_thousand_continuations_cost_what_the_last_one_costs() -> None:
    costs = []
    for runs in (2, 1000):
        async with opened(endless) as world:
            await world.engine.start(endless, "w", 0, 3 * runs)
            await until(lambda runs=runs: world.core.table.latest("w").ordinal >= runs)
            await world.settle()
            run, others = world.run_of("w"), list(world.core.table.all())[1:]
            assert all(isinstance(other, FinishedRun) for other in others), "they have left memory"
            size = sum(map(len, run.groups))
            log = world.log
        async with opened(endless, log=log) as world:
            await world.settle()
            costs.append((len(run.groups), world.core.watch.number, size))
    (*few, few_bytes), (*many, many_bytes) = costs
    assert few == many
    assert many_bytes < few_bytes + 32, "only numbers have grown"


@in_loop
async def test_a_failure_reads_the_same_however_far_the_chain_was_when_it_was_asked_for() -> None:
    @workflow
    async def fails_later(ctx: Context, is_first: bool) -> None:
        await ctx.wait_for(word)
        if is_first:
            return ctx.continue_as_new(False)
        raise fusee.NonRetryable("no such order")

    async with opened(fails_later) as world:
        run = await world.engine.start(fails_later, "w", True)
        early = asyncio.ensure_future(run.result())
        for text in "ab":
            await run.signal(word, text)

        for result in (early, run.result()):
            with pytest.raises(WorkflowFailed, match="run w/1 failed"):
                await result


@in_loop
async def test_a_chain_whose_last_run_is_deleted_says_that_this_one_is_gone() -> None:
    async with opened(reader) as world:
        first = await world.engine.start(reader, "w", 3, [])
        for text in "abc":
            await first.signal(word, text)
        await first.result()
        await world.engine.delete("w", 3)

        for call in (first.result, lambda: first.signal(word, "d"), lambda: first.query(heard)):
            with pytest.raises(RunNotFound, match="run w/3 is gone") as raised:
                await call()
            assert raised.value.gone == 3
        assert (await first.describe()).status is RunStatus.CONTINUED
