"""No sender can hold a run with a bad signal, but a mistake in a handler does (SG-12, SG-13)."""

from contextlib import suppress
from typing import Any

import pytest

from fusee import Context, PayloadMismatch, Signal, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

APPROVED = Signal[bool]("approved")


@workflow
async def approval(ctx: Context) -> bool:
    await ctx.wait_for("ready")
    return await ctx.wait_for(APPROVED)


@pytest.mark.stays("whether the run is in memory when a signal arrives")
@in_loop
async def test_a_sender_is_refused_and_can_send_the_right_value_under_the_same_id():
    async with opened(approval) as world:
        run = await world.engine.start(approval, "a")
        await run.signal("ready")
        await world.settle()

        with pytest.raises(PayloadMismatch, match="was not sent.*expected bool"):
            await run.signal("approved", "yes", signal_id="click")
        await run.signal("approved", True, signal_id="click")

        assert await run.result() is True


@in_loop
async def test_a_bad_signal_that_has_come_early_stays_unread(caplog):
    async with opened(approval) as world:
        run = await world.engine.start(approval, "a")
        await run.signal("approved", "yes")
        await run.signal("ready")
        await world.settle()
        await run.signal(APPROVED, False)

        assert await run.result() is False
    assert "[unreadable-signal]" in caplog.text


@workflow
async def counter(ctx: Context) -> int:
    counts: list[int] = []

    @ctx.on_signal(Signal[int]("add"))
    def add(count: int) -> None:
        if count < 0:
            raise ValueError("a count is not negative")
        counts.append(count)

    @ctx.on_signal(Signal[dict[str, Any]]("add row"))
    async def add_row(row: dict[str, Any]) -> None:
        counts.append(row["count"] + 0)

    @ctx.on_signal(Signal[int]("misspelt"))
    def misspelt(count: int) -> None:
        counts.apend(count)

    await ctx.wait_for("end")
    return sum(counts)


@pytest.mark.parametrize(
    ("name", "value", "held"),
    [
        ("add", -1, None),
        ("add row", {}, None),
        ("add row", {"count": "2"}, None),
        ("misspelt", 1, "diagnostic:signal-handler-failed"),
    ],
)
@in_loop
async def test_only_a_mistake_of_the_handler_holds_the_run_live_or_on_replay(name, value, held):
    async with opened(counter) as first:
        run = await first.engine.start(counter, "a")
        await run.signal(name, value)
        await first.settle()
        assert (await run.describe()).held == held

    async with opened(counter, log=first.log) as world:
        await world.settle()
        assert (await world.engine.get(counter, "a").describe()).held == held


async def book(cents: int) -> None:
    raise ConnectionError("the database is down")


@workflow
async def account(ctx: Context, catches: bool) -> None:
    @ctx.on_signal("deposit")
    async def deposit(cents: int) -> None:
        with suppress(ConnectionError if catches else ()):
            await ctx.step(book, cents)

    await ctx.wait_for("end")


@pytest.mark.since_level(9, "the failure of a handler's step")
@pytest.mark.parametrize("catches", [False, True])
@in_loop
async def test_a_step_whose_failure_a_handler_does_not_catch_holds_the_run(catches):
    async with opened(account) as world:
        run = await world.engine.start(account, "a", catches)
        await run.signal("deposit", 10)
        await world.settle()

        held = (await run.describe()).held
        assert held == (None if catches else "diagnostic:signal-handler-failed")
