"""`ctx.condition`: who wakes when, timeouts, and predicates that misbehave."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

import fusee
from fusee import Context, Update, workflow
from fusee.engine.residency.park import can_park
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

restock = Update[int, None]("restock")


@workflow
async def shop(ctx: Context, buyers: int, timeout: float | None = None) -> list[str]:
    stock, events = [0], list[str]()

    @ctx.on_update(restock)
    def _restock(count: int) -> None:
        stock[0] += count

    async def buy(number: int) -> None:
        try:
            await ctx.condition(lambda: stock[0] > 0, timeout=timeout)
        except TimeoutError:
            events.append(f"{number} gave up")
            return
        stock[0] -= 1
        events.append(f"{number} left {stock[0]}")

    await asyncio.gather(*map(buy, range(buyers)))
    return events


@in_loop
async def test_waiters_wake_oldest_first_and_only_while_their_predicate_is_true() -> None:
    async with opened(shop) as world:
        run = await world.engine.start(shop, "s", 3)
        await run.update(restock, 2)
    async with opened(shop, log=world.log) as again:
        run = again.engine.get(shop, "s")
        await run.update(restock, 1)

        assert await run.result() == ["0 left 1", "1 left 0", "2 left 0"]
        assert [entry.kind for entry in await run.journal()] == ["update", "update"]


@in_loop
async def test_a_timeout_is_a_durable_timer_that_a_true_predicate_removes() -> None:
    async with opened(shop) as world:
        run = await world.engine.start(shop, "s", 2, 60)
        await run.update(restock, 1)
        await world.settle()
        assert [(op.kind, op.name) for op in (await run.describe()).pending] == [
            ("sleep", "condition")
        ]
    async with opened(shop, log=world.log) as again:
        result = await again.finish(again.engine.get(shop, "s").result())

        assert result == ["0 left 0", "1 gave up"]
        assert await again.engine.run(shop, "at once", 1, 0) == ["0 gave up"]


@in_loop
async def test_a_run_that_only_an_update_can_wake_may_park_and_can_be_cancelled() -> None:
    async with opened(shop) as world:
        run = await world.engine.start(shop, "s", 1)
        await world.settle()

        assert can_park(world.run_of("s"), world.clock.now_us)
        assert (await run.describe()).waits_for_nothing is None
        await run.cancel()
        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()


@pytest.mark.parametrize(
    ("how", "error"),
    [
        ("operation", fusee.ReadOnlyViolation),
        ("raises later", ZeroDivisionError),
        ("no function", TypeError),
    ],
)
@in_loop
async def test_the_error_of_a_predicate_is_raised_where_the_code_waits(
    how: str, error: type[Exception]
) -> None:
    @workflow
    async def misuse(ctx: Context) -> None:
        numbers = [1]
        asyncio.get_running_loop().call_soon(numbers.insert, 0, 0)
        predicates: dict[str, Any] = {
            "operation": lambda: ctx.step(print),
            "raises later": lambda: 1 / numbers[0] > 1,
            "no function": True,
        }
        await ctx.condition(predicates[how])

    async with opened(misuse) as world:
        with pytest.raises(fusee.WorkflowFailed) as raised:
            await world.engine.run(misuse, "m")

        assert isinstance(raised.value.__cause__, error)
        assert await world.engine.get(misuse, "m").journal() == []
