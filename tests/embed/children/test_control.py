"""Children under pause, reset, retry and replacement of their parents."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import pytest

import fusee
from fusee import Context
from tests.embed.children.flows import awaiter, go, spawner, status_of, waiter
from tests.embed.children.test_children import check

if TYPE_CHECKING:
    from fusee.testing import Simulator


@fusee.workflow
async def pair(ctx: Context) -> list[int]:
    early = ctx.child(waiter, "early")
    await ctx.sleep("1m", name="between")
    return list(await asyncio.gather(early, ctx.child(waiter, "late")))


def test_a_paused_parent_gets_the_result_when_it_is_resumed() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(awaiter, "p", "c")
        await sim.advance("1m")
        await run.pause()
        await sim.engine.get(waiter, "c").signal(go, 4)
        await sim.advance("30d")  # The child is deleted meanwhile.
        assert await status_of(sim.engine, "p") == "running"
        await run.resume()
        assert await run.result() == 4

    check(scenario)


@pytest.mark.parametrize("is_early_done", [False, True])
def test_a_reset_keeps_earlier_children_and_terminates_later_ones(is_early_done: bool) -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(pair, "p")
        await sim.advance("1h")
        if is_early_done:
            await sim.engine.get(waiter, "early").signal(go, 1)
        again = await run.reset(to="between", repeat_effects=True)
        await sim.advance("1h")
        if not is_early_done:
            await sim.engine.get(waiter, "early").signal(go, 1)
        await sim.engine.get(waiter, "late").signal(go, 2)

        assert await again.result() == [1, 2]
        runs = [await sim.engine.get(waiter, name).describe() for name in ("early", "late")]
        assert [info.ordinal for info in runs] == [1, 2]

    check(scenario, pair)


def test_a_reset_gets_the_result_that_came_after_the_old_run_had_ended() -> None:
    @fusee.workflow
    async def parent(ctx: Context) -> int:
        child = ctx.options(close_policy="abandon").child(waiter, "c")
        await ctx.sleep("1m")
        return await child

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(parent, "p")
        await sim.advance("1h")
        await run.terminate()
        await sim.engine.get(waiter, "c").signal(go, 6)
        await sim.advance("1h")
        assert await (await run.reset(to=2)).result() == 6

    check(scenario, parent)


def test_the_reset_of_a_child_is_invisible_to_its_parent() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(awaiter, "p", "c")
        await sim.advance("1h")
        await sim.engine.get(waiter, "c").reset(to=1)
        await sim.advance("1h")
        await sim.engine.get(waiter, "c").signal(go, 8)
        assert await run.result() == 8

    check(scenario)


def test_a_retried_parent_waits_for_its_retried_child() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(awaiter, "p", "c")
        await sim.advance("1h")
        await sim.engine.get(waiter, "c").signal(go, -1)
        with pytest.raises(fusee.WorkflowFailed):
            await run.result()
        await sim.engine.get(waiter, "c").reset(to=1, reapply="none")
        again = await run.retry()
        await sim.advance("1h")
        await sim.engine.get(waiter, "c").signal(go, 2)
        assert await again.result() == 2

    check(scenario)


def test_a_replaced_parent_terminates_its_children_before_their_ids_are_started_again() -> None:
    @fusee.workflow
    async def parent(ctx: Context) -> None:
        await ctx.options(close_policy="terminate").child(waiter, "p-69").started()

    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(spawner, "p", "terminate", 70)
        await sim.advance("1s")
        await sim.engine.options(on_conflict="terminate_existing").run(parent, "p")
        assert (await sim.engine.get(waiter, "p-69").describe()).ordinal == 2

    check(scenario, parent, seeds=0)


@pytest.mark.parametrize("style", ["map", "group", "gather"])
def test_a_failed_batch_is_recovered_without_new_keys(style: str) -> None:
    is_broken, keys = [True], set[tuple[int, str]]()

    async def pay(item: int) -> int:
        keys.add((item, fusee.current_step().key))
        await asyncio.sleep(60 * item)
        if item == 2 and is_broken:
            raise ValueError("bad deploy")
        return item

    @fusee.workflow
    async def payout(ctx: Context, item: int) -> int:
        return await ctx.step(pay, item)

    @fusee.workflow
    async def batch(ctx: Context) -> list[int]:
        async def one(item: int) -> int:
            return await ctx.child(payout, f"c{item}", item)

        items = [1, 2, 3, 4, 5]
        if style == "map":
            return await ctx.map(payout, items, max_parallel=3)
        if style == "gather":
            return list(await asyncio.gather(*map(one, items)))
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(one(item)) for item in items]
        return [task.result() for task in tasks]

    async def scenario(sim: Simulator) -> None:
        is_broken[:] = [True]
        keys.clear()
        run = await sim.engine.start(batch, "p")
        with pytest.raises(fusee.WorkflowFailed):
            await run.result()
        await sim.advance("1h")
        is_broken.clear()
        for row in [row async for row in sim.engine.runs("parent = 'p'")]:
            child = sim.engine.get(payout, row.id)
            if row.status == "failed":
                await child.retry()
            elif row.status != "completed":
                last = max((entry.position for entry in await child.journal()), default=0)
                await child.reset(to=last + 1, repeat_effects=True)
        assert await (await run.retry()).result() == [1, 2, 3, 4, 5]
        assert sorted(item for item, _ in keys) == [1, 2, 3, 4, 5]

    check(scenario, batch, payout)
