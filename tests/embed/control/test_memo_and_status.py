"""The memo of a start, and the status text that the code sets."""

from __future__ import annotations

import asyncio
from decimal import Decimal

import pytest

import fusee
from fusee import Context, workflow
from fusee.record.kinds import StatusText
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


@workflow(name="flow")
async def quiet(ctx: Context) -> None:
    async for _ in ctx.signals("text"):
        pass


@workflow(name="flow")
async def talkative(ctx: Context) -> None:
    async for text in ctx.signals("text"):
        ctx.set_status_text("replaced in the same turn")
        ctx.set_status_text(text)


@pytest.mark.parametrize(
    ("text", "shown"),
    [("charging", "charging"), ("", None), ("é" * 300, "é" * 254 + "…")],
    ids=["short", "empty", "long"],
)
@in_loop
async def test_a_turn_records_its_last_text_and_a_replay_records_none(text, shown):
    async with opened(talkative) as world:
        run = await world.engine.start(talkative, "a")
        await run.signal("text", "earlier")
        await run.signal("text", text)
        await world.settle()

    async with opened(talkative, log=world.log) as again:
        await again.settle()

        assert (await again.engine.get(talkative, "a").describe()).status_text == shown
        assert len(again.records(StatusText)) == 2


@pytest.mark.parametrize(("old", "new"), [(quiet, talkative), (talkative, quiet)])
@in_loop
async def test_calls_may_be_added_and_removed_while_a_run_is_open(old, new):
    async with opened(old) as world:
        await (await world.engine.start(old, "a")).signal("text", "before")
        await world.settle()

    async with opened(new, log=world.log) as again:
        run = again.engine.get(new, "a")
        await run.signal("text", "after")
        await again.settle()

        info = await run.describe()
        assert (info.held, info.status_text) == (None, "after" if new is talkative else "before")


@in_loop
async def test_a_text_of_a_first_turn_without_operations_is_recorded_once():
    @workflow
    async def idle(ctx: Context) -> None:
        ctx.on_query("write")(lambda: ctx.set_status_text("from a query"))
        ctx.set_status_text("idle")
        await asyncio.Event().wait()

    async with opened(idle) as world:
        await world.engine.start(idle, "a")
        await world.settle()

    async with opened(idle, log=world.log) as again:
        with pytest.raises(fusee.ReadOnlyViolation):
            await again.engine.get(idle, "a").query("write")

        assert [record.text for record in again.records(StatusText)] == [b"idle"]


@in_loop
async def test_a_memo_is_copied_as_plain_json_and_a_repeated_start_does_not_change_it():
    memo = {"ticket": "T-7", "total": Decimal("9.90"), "tags": ["a"]}
    async with opened(quiet) as world:
        engine = world.engine.options(memo=memo).options(on_conflict="use_existing")
        memo["tags"].append("late")

        run = await engine.start(quiet, "a")
        await engine.options(memo={"other": 1}).start(quiet, "a")

        assert (await run.describe()).memo == {"ticket": "T-7", "total": "9.90", "tags": ["a"]}


@pytest.mark.parametrize(
    ("memo", "error"),
    [
        ("text", TypeError),
        ({1: "a"}, TypeError),
        ({"a": object()}, fusee.EncodeError),
        ({"a": 10**30}, fusee.EncodeError),
        ({"a": "x" * 40_000}, fusee.PayloadTooLarge),
    ],
)
@in_loop
async def test_a_bad_memo_is_refused(memo, error):
    async with opened(quiet) as world:
        with pytest.raises(error, match="memo"):
            world.engine.options(memo=memo)
