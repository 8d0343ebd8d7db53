"""Parents that fill their queue still end, and a debounced start hurries an abandoned child."""

import asyncio
from datetime import timedelta

import pytest

from fusee import ChildLimitExceeded, Context, Queue, workflow
from fusee.testing import Simulator

EXPORTS = Queue("exports", concurrency=2)
working = {"now": 0, "most": 0}


async def compress(name: str) -> str:
    working["now"] += 1
    working["most"] = max(working.values())
    await asyncio.sleep(0.2)
    working["now"] -= 1
    return f"{name}.zip"


@workflow(queue=EXPORTS)
async def attachment(ctx: Context, name: str) -> str:
    return await ctx.step(compress, name)


@workflow(queue=EXPORTS)
async def export(ctx: Context, name: str) -> str:
    """Release 0.3.0 refused the child. Release 0.4.0 started it, even if no slot was left."""
    await ctx.step(compress, name)
    try:
        return "child " + await ctx.child(attachment, f"{name}-attachment", name)
    except ChildLimitExceeded:
        return "inline " + await ctx.step(compress, name)


@pytest.mark.parametrize("count", [1, 2, 20])
def test_parents_with_a_fallback_end_soon_and_within_the_bound(count):
    async def scenario(sim):
        names = [f"e{number}" for number in range(count)]
        runs = [await sim.engine.start(export, name, name) for name in names]

        assert [await run.result() for run in runs] == [f"child {name}.zip" for name in names]
        first, last = await runs[0].describe(), await runs[-1].describe()
        assert last.closed_at - first.started_at < timedelta(seconds=15)
        assert not sim.world.log

    working.update(now=0, most=0)
    Simulator([export, attachment], seed=1).run(scenario)

    assert working["most"] == min(count, 2)


@workflow
async def newsletter(ctx: Context, text: str) -> str:
    return text


@workflow
async def subscribe(ctx: Context, policy: str, awaits: bool, queued: bool) -> str | None:
    when = {"queue": EXPORTS} if queued else {"delay": "1h"}
    child = ctx.options(close_policy=policy, **when).child(newsletter, "news", "draft")
    if awaits:
        return await child
    await child.started()
    if policy != "abandon":
        await ctx.sleep("2h")
    return None


@pytest.mark.parametrize("queued", [False, True])
@pytest.mark.parametrize(
    ("policy", "awaits", "ordinal"),
    [("abandon", False, 1), ("abandon", True, 2), ("cancel", False, 2)],
)
def test_a_debounced_start_reaches_a_child_only_if_it_is_abandoned(policy, awaits, queued, ordinal):
    async def scenario(sim):
        await sim.engine.queues.pause(EXPORTS)
        parent = await sim.engine.start(subscribe, "user", policy, awaits, queued)
        await sim.advance("1m")
        await sim.restart()

        run = await sim.engine.options(debounce="1s").start(newsletter, "news", "final")
        await sim.engine.queues.resume(EXPORTS)

        assert await run.result() == "final"
        info = await sim.engine.get(newsletter, "news").describe()
        is_soon = info.closed_at - (await parent.describe()).started_at < timedelta(minutes=2)
        assert (info.ordinal, is_soon) == (ordinal, queued or ordinal == 1)
        assert await parent.result() == ("draft" if awaits else None)

    Simulator([subscribe, newsletter, export], seed=1).run(scenario)
