"""A signal wins a race against a timer or a child that has ended after its arrival (SG-14)."""

import asyncio

import pytest

from fusee import Context, workflow
from fusee.record.kinds import SignalReceived
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, records_in
from tests.support.run_levels import started_at

pytestmark = pytest.mark.since_level(9, "ranked races")


async def first_of(*racers):
    done, _ = await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
    return done


@workflow
async def offer(ctx: Context, in_tasks: bool) -> str:
    start = asyncio.create_task if in_tasks else lambda operation: operation
    deadline = start(ctx.sleep("1h"))
    await ctx.wait_for("notified")
    answers = {start(ctx.wait_for(name)): name for name in ("declined", "accepted")}
    (winner,) = await first_of(deadline, *answers)
    for answer in answers:
        answer.cancel()
    await ctx.sleep("1h")
    return answers.get(winner, "expired")


async def play(events, *, in_tasks=False):
    async with opened(offer) as world:
        run = await world.engine.start(offer, "a", in_tasks)
        for event in (*events, "notified"):
            await world.settle()
            if event == "deadline":
                world.skip()
            else:
                await run.signal(event)
        return await world.finish(run.result()), world.log


@pytest.mark.parametrize("in_tasks", [False, True])
@pytest.mark.parametrize(
    ("events", "result"),
    [
        (["accepted", "deadline"], "accepted"),
        (["accepted", "declined", "deadline"], "accepted"),
        (["other", "deadline", "accepted"], "expired"),
        (["deadline", "accepted"], "expired"),
    ],
)
@in_loop
async def test_the_earliest_arrival_wins_also_after_a_crash(events, result, in_tasks):
    live, log = await play(events, in_tasks=in_tasks)

    assert live == result
    for length in range(1, len(log)):
        signals = [one for _, one in records_in(log[:length]) if type(one) is SignalReceived]
        if signals and signals[-1].name == "notified":
            async with opened(offer, log=log[:length]) as world:
                assert await world.finish(world.engine.get(offer, "a").result()) == result


@in_loop
async def test_an_older_run_keeps_its_order():
    with started_at(9 - 1):
        assert (await play(["accepted", "deadline"]))[0] == "expired"


@workflow
async def reporter(ctx: Context) -> None:
    for number in range(3):
        await ctx.external("parent").signal("progress", number)


@workflow
async def parent(ctx: Context) -> list[int]:
    end, reports = ctx.child(reporter, "child"), []
    while (report := ctx.wait_for("progress")) in await first_of(report, end):
        reports.append(await report)
        await ctx.sleep("1m")
    return reports


@in_loop
async def test_a_parent_gets_the_signals_of_its_child_before_its_end():
    async with opened(parent, reporter) as world:
        assert await world.finish(world.engine.run(parent, "parent")) == [0, 1, 2]


@workflow
async def reminding(ctx: Context, cancels: bool) -> str:
    for _ in range(2):
        if (approval := ctx.wait_for("approved")) in await first_of(approval, ctx.sleep("1h")):
            return "approved"
        if cancels:
            approval.cancel()
    return "expired"


@pytest.mark.parametrize("cancels", [True, False])
@in_loop
async def test_a_loser_that_swallows_a_signal_holds_the_run(cancels):
    async with opened(reminding) as world:
        run = await world.engine.start(reminding, "a", cancels)
        await world.settle()
        world.skip()
        await world.settle()
        await run.signal("approved")
        await world.settle()
        info = await run.describe()

    held = "running", "diagnostic:forgotten-wait"
    assert (info.status, info.held) == (("completed", None) if cancels else held)
