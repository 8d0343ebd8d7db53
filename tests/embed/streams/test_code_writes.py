"""Workflow code writes to streams: once for each write, whatever is replayed."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

import fusee
from fusee import Context, Engine
from fusee.testing import Replayer
from tests.embed.streams.writing import entries, other, out
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

state = fusee.Query[None, int]("state")
add = fusee.Update[int, int]("add")


async def nothing(*_: Any) -> None:
    pass


async def after_every_crash(flow: Any, *more: Any) -> list[list[Any]]:
    """Return what a reader gets after a crash at each ticket of a run."""
    async with opened(flow, *more) as whole:
        await whole.finish(whole.engine.run(flow, "a"))
    found = []
    for length in range(1, len(whole.log) + 1):
        async with opened(flow, *more, log=whole.log[:length]) as world:
            run = world.engine.get(flow, "a")
            run.ordinal = 1
            await world.finish(run.result())
            found.append(await entries(run))
    return found


async def hold_of(run: Any) -> Any:
    return await until(run.describe, lambda info: info.held is not None)


@in_loop
async def test_each_write_counts_once_after_a_crash_at_any_point():
    @fusee.workflow
    async def child(ctx: Context) -> None:
        await out.write("of the child")

    @fusee.workflow
    async def flow(ctx: Context, rounds: int = 2) -> Any:
        await out.write(f"first {rounds}")
        step = ctx.step(nothing)
        out.write_sync("after a call")
        await step
        await other.write("elsewhere")
        await ctx.child(child, f"child-{rounds}")
        await out.write("last")
        return ctx.continue_as_new(rounds - 1) if rounds > 1 else None

    found = await after_every_crash(flow, child)

    once = ["first 2", "after a call", "last", "first 1", "after a call", "last"]
    assert found == [once] * len(found)


@in_loop
async def test_a_turn_that_needs_many_groups_shows_only_values_that_a_crash_keeps():
    @fusee.workflow
    async def flow(ctx: Context) -> Any:
        steps = [ctx.step(nothing, letter * 3_500_000) for letter in "ab"]
        drawn = str(ctx.uuid4())
        for number in range(3):
            await out.write([number, drawn, "x" * 900_000])
        await asyncio.gather(*steps)
        await out.write([3, drawn])

    for found in await after_every_crash(flow):
        assert [value[0] for value in found] == [0, 1, 2, 3]
        assert len({value[1] for value in found}) == 1


@in_loop
async def test_a_first_turn_that_calls_nothing_writes_once_and_takes_no_position():
    @fusee.workflow
    async def flow(ctx: Context) -> None:
        ends: list[None] = []
        await out.write("before the handler")
        ctx.on_signal("end")(ends.append)
        await out.write("after it")
        await ctx.condition(lambda: bool(ends))

    async with opened(flow) as first:
        run = await first.engine.start(flow, "a")
        await run.latest(out)
        assert await run.journal() == []
    async with opened(flow, log=first.log) as second:
        run = second.engine.get(flow, "a")
        await run.signal("end", None)

        assert await entries(run) == ["before the handler", "after it"]


@in_loop
async def test_a_turn_in_which_a_handler_gets_waiting_signals_is_written_whole_and_once():
    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for("begin")
        await out.write("before")
        ctx.on_signal("note")(out.write_sync)
        await out.write("after")
        await ctx.sleep(1)

    async with opened(flow) as whole:
        run = await whole.engine.start(flow, "a")
        await run.signal("note", "early")
        await run.signal("begin", None)
        await whole.finish(run.result())

    for length in range(len(whole.log) - 3, len(whole.log)):
        async with opened(flow, log=whole.log[:length]) as world:
            await world.finish((run := world.engine.get(flow, "a")).result())
            assert await entries(run) == ["before", "early", "after"]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ([], ["added"], ["added"]),
        (["kept"], ["kept", "added"], ["kept", "added"]),
        (["kept"], ["added", "kept"], ["kept"]),
        (["kept", "removed"], ["kept"], ["kept", "removed"]),
    ],
)
@in_loop
async def test_writes_can_change_in_the_code_of_an_open_run(old, new, expected, caplog):
    def version(early: list[str], last: list[str]) -> Any:
        @fusee.workflow(name="flow")
        async def flow(ctx: Context) -> None:
            for value in early:
                await out.write(value)
            await ctx.step(nothing)
            for value in last:
                await out.write(value)
            await ctx.wait_for("end")
            await out.write("end")

        return flow

    async with opened(before := version([], old)) as first:
        await first.engine.start(before, "a")
        await first.settle()
    async with opened(flow := version(["in an earlier turn"], new), log=first.log) as second:
        run = second.engine.get(flow, "a")
        await run.signal("end", None)

        assert await entries(run) == [*expected, "end"]
        assert "cannot tell" not in caplog.text


@pytest.mark.parametrize(
    ("waits", "expected", "warning"),
    [
        (False, ["old", "changed", "new"], "write 2 of the 2 items"),
        (True, ["old"], "write 0 of the 2 items"),
    ],
)
@in_loop
async def test_a_deploy_that_changes_items_and_ends_their_wait_is_logged(
    waits, expected, warning, caplog
):
    @fusee.workflow(name="flow")
    async def before(ctx: Context) -> None:
        await out.write("old")
        await ctx.condition(lambda: False)

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await out.write("changed")
        if waits:
            await ctx.condition(lambda: True)
        await out.write("new")
        if waits:
            await ctx.condition(lambda: False)

    async with opened(before, strict=False) as first:
        await first.engine.start(before, "a")
        await first.settle()
    async with opened(flow, log=first.log, strict=False) as second:
        await second.settle()
        if waits:
            await second.engine.get(flow, "a").terminate()

        assert await entries(second.engine.get(flow, "a")) == expected
        assert warning in caplog.text


@pytest.mark.parametrize("calls_step", [True, False])
@pytest.mark.parametrize("texts", [["waiting"], ["Waiting..."], [], ["added", "waiting"]], ids=str)
@in_loop
async def test_code_that_gets_further_after_a_deploy_writes_its_new_items(texts, calls_step):
    def version(early: list[str], is_approved: bool) -> Any:
        @fusee.workflow(name="flow")
        async def flow(ctx: Context) -> None:
            for value in early:
                await out.write(value)
            await ctx.condition(lambda: is_approved)
            await out.write("approved")
            if calls_step:
                await ctx.step(nothing)

        return flow

    async with opened(before := version(["waiting"], False), strict=False) as first:
        await first.engine.start(before, "a")
        await first.settle()
    async with opened(flow := version(texts, True), log=first.log[:], strict=False) as second:
        await second.finish(second.engine.get(flow, "a").result())

    for length in range(len(first.log), len(second.log) + 1):  # A crash at each ticket.
        async with opened(flow, log=second.log[:length], strict=False) as world:
            assert await entries(world.engine.get(flow, "a")) == ["waiting", "approved"]


@in_loop
async def test_cleanup_writes_when_the_run_is_cancelled_and_not_when_it_leaves_memory():
    unwound = []

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        try:
            await ctx.wait_for("never")
        finally:
            await out.write("cleanup")
            unwound.append(True)

    async with opened(flow) as first:
        await first.engine.start(flow, "a")
        await first.settle()
    assert unwound
    async with opened(flow, log=first.log) as second:
        run = second.engine.get(flow, "a")
        await run.cancel()

        assert await entries(run) == ["cleanup"]


@in_loop
async def test_an_update_writes_but_its_validator_and_a_query_cannot():
    @fusee.workflow
    async def flow(ctx: Context) -> None:
        @ctx.on_update(add)
        async def handle(number: int) -> int:
            await out.write(number)
            return number

        @handle.validator
        def _(number: int) -> None:
            if number < 0:
                out.write_sync("from the validator")

        ctx.on_query(state)(lambda: out.write_sync("from the query") or 0)
        await ctx.wait_for("end")

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await run.update(add, 1)
        with pytest.raises(fusee.FuseeError, match="a write to a stream in .*validator"):
            await run.update(add, -1)
        with pytest.raises(fusee.ReadOnlyViolation, match="a write to a stream in a query"):
            await run.query(state)
        await run.signal("end", None)

        assert await entries(run) == [1]


@in_loop
async def test_a_turn_that_holds_its_run_writes_only_when_corrected_code_repeats_it():
    is_broken = [True]

    @fusee.workflow(hold_on=(KeyError,))
    async def flow(ctx: Context) -> None:
        await ctx.step(nothing)
        await out.write("broken" if is_broken else "corrected")
        if is_broken:
            raise KeyError

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await hold_of(run)
        is_broken.clear()
        await run.retry()

        assert await entries(run) == ["corrected"]


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (object, "item of stream 'out'"),
        ("x" * 1_100_000, "over the limit of 1048576"),
        ("small", "would have more than 100,000 bytes"),
    ],
    ids=["no codec", "too large", "endless"],
)
@in_loop
async def test_a_bad_value_or_the_bound_holds_the_run_whatever_the_code_catches(value, text):
    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await out.write("good")
        await ctx.step(nothing)
        while True:
            try:
                await out.write(value)
            except Exception:
                return

    async with Engine.open(":memory:", workflows=[flow], stream_bytes=100_000) as engine:
        run = await engine.start(flow, "a")

        held = await hold_of(run)

        assert held.held == "stream"
        assert text in held.held_text
        assert "test_code_writes.py" in held.held_text
        await run.terminate()
        assert await entries(run) == ["good"]


@in_loop
async def test_a_retry_repeats_no_write_and_a_reset_those_of_the_turn_that_it_cuts():
    calls = []

    async def flaky() -> None:
        calls.append(1)
        if len(calls) == 1:
            raise ConnectionError

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await out.write("first")
        await ctx.step(nothing)
        await out.write("second")
        await ctx.step(flaky)
        await out.write("third")

    async def own_items(run: Any) -> list[str]:
        return [item.value async for item in run.read(out) if item.ordinal == run.ordinal]

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        assert await entries(run) == ["first", "second"]

        assert await own_items(retried := await run.retry()) == ["third"]
        assert await own_items(await retried.reset(to=2, repeat_effects=True)) == [
            "second",
            "third",
        ]


@fusee.workflow(name="replayed")
async def with_more_writes(ctx: Context) -> None:
    await out.write("old")
    await out.write("new")
    await ctx.wait_for("end")


@pytest.mark.real
@in_loop
async def test_the_replayer_accepts_added_writes(tmp_path):
    @fusee.workflow(name="replayed")
    async def flow(ctx: Context) -> None:
        await out.write("old")
        await ctx.wait_for("end")

    async with Engine.open(tmp_path, workflows=[flow]) as engine:
        await engine.start(flow, "open")
        await (closed := await engine.start(flow, "closed")).signal("end", None)
        await closed.result()

    assert (await asyncio.to_thread(Replayer([with_more_writes]).replay_dir, tmp_path)).same == 2
