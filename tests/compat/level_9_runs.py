"""What format level 9 adds: how a fixture records it, and its check."""

import asyncio
import builtins
import enum
from typing import NamedTuple

import pytest

import fusee
from fusee.api.requests import RetryRequest
from tests.support.waiting import until

AUTHOR = fusee.SearchKey[str]("author")


def refund_of(members, fields):
    """Return the workflow of a build whose enum and named tuple have this order."""
    decision = enum.Enum("Decision", members)
    transfer = NamedTuple("Transfer", [(name, str) for name in fields.split()])

    @fusee.workflow
    async def refund(
        ctx: fusee.Context, verdict: decision, money: transfer, rates: builtins.frozendict
    ):
        ctx.sleep("1d")  # An operator accepts this.
        await ctx.wait_for("go")
        ctx.sleep("1d")
        return [verdict.name, money.payer, type(rates).__name__]

    return refund, decision, transfer


@fusee.workflow
async def note(ctx: fusee.Context, text: str) -> str:
    return ctx.get_search(AUTHOR) or text


@fusee.workflow
async def forgets(ctx: fusee.Context, is_last: bool) -> None:
    if not is_last:
        await ctx.options(delay="36500d").child(note, "forgotten", "").started()
        return ctx.continue_as_new(True)
    return await ctx.wait_for("go")


async def record_runs(directory):
    refund, decision, transfer = refund_of("DENIED GRANTED", "payer payee")
    async with fusee.Engine.open(directory, workflows=[refund, note, forgets]) as engine:
        arguments = decision.DENIED, transfer("shop", "ada"), builtins.frozendict(eur=1)
        run = await engine.start(refund, "refund", *arguments)
        await until(run.describe, lambda info: info.held, every_s=0.01)
        accept = RetryRequest("refund", 1, None, 1, accepted_code="unawaited-operation")
        await engine.runtime.client.call(accept)

        await engine.options(request_id="webhook").run(note, "deleted", "paid")
        await engine.delete("deleted")

        for author in ("ada", "bob"):
            view = engine.options(debounce="365d", search=[AUTHOR.set(author)])
            await view.start(note, "debounced", "")
        await engine.start(forgets, "forgets", False)
        await asyncio.sleep(2)


async def check_runs(directory):
    refund, _, _ = refund_of("OPEN DENIED GRANTED", "payee payer")
    async with fusee.Engine.open(directory, workflows=[refund, note, forgets]) as engine:
        await engine.get(refund, "refund").signal("go")
        assert await engine.get(refund, "refund").result() == ["DENIED", "shop", "frozendict"]

        with pytest.raises(fusee.AlreadyFinished):
            await engine.options(request_id="webhook").start(note, "deleted", "paid")

        assert await engine.count("author = 'bob'") == 1

        parent = engine.get(forgets, "forgets")
        await parent.signal("go")
        info = await until(parent.describe, lambda info: info.held or info.closed_at, every_s=0.01)
        assert info.held == "diagnostic:unawaited-child"


@fusee.workflow
async def reader(ctx: fusee.Context, seen: str) -> str:
    if len(seen) in (0, 3):
        await ctx.wait_for("go")
    seen += (await ctx.wait_for("word"))[0]
    return seen if len(seen) == 7 else ctx.continue_as_new(seen)


async def send_words(run, letters):
    for letter in letters:
        await run.signal("word", letter * 40_000, signal_id=letter)


async def record_backlogs(directory):
    """Leave two runs that share signals with three earlier ones. The paused one has its copies."""
    async with fusee.Engine.open(directory, workflows=[reader]) as engine:
        for name in ("sharing", "paused"):
            await send_words(await engine.start(reader, name, ""), "abcdef")
            await engine.get(reader, name).signal("go")
            await until(lambda name=name: engine.get(reader, name).describe(), _is_fourth)
        await engine.get(reader, "paused").pause()


def _is_fourth(info):
    return info.ordinal == 4 and info.pending


async def check_backlogs(directory):
    async with fusee.Engine.open(directory, workflows=[reader]) as engine:
        for name in ("sharing", "paused"):
            run = engine.get(reader, name)
            await send_words(run, "acg")
            await run.resume()
            await run.signal("go")
            assert await run.result() == "abcdefg"


RECORDERS = {"level-9": record_runs, "backlogs-9": record_backlogs}
