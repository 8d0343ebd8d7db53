"""Events of unobserved runs appear in the application's log."""

from __future__ import annotations

import pytest

from fusee import Context, WorkflowFailed, workflow
from fusee.base.diagnostics.policy import entry_of
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

HOLDS_LOGGED_MAX = entry_of("run-held").lines_max


@workflow
async def checkout(ctx: Context, sku: str) -> None:
    await ctx.sleep("10m")
    raise LookupError(sku)


def told(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.levelname == "WARNING"]


def test_a_run_that_fails_while_nobody_waits_for_it_is_told_with_its_line(
    caplog: pytest.LogCaptureFixture,
) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(checkout) as world:
            await world.engine.start(checkout, "order-1", "tea")
            await world.settle()
            world.skip()
            await world.settle()

    scenario()
    (line,) = told(caplog)
    assert line.startswith(
        "run order-1/1 failed, and no caller is waiting for its result: "
        "the code raised LookupError('tea')"
    )
    assert "test_run_logging.py:18 in checkout" in line


def test_a_failure_that_a_caller_gets_is_not_told_twice(caplog: pytest.LogCaptureFixture) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(checkout) as world:
            with pytest.raises(WorkflowFailed):
                await world.finish(world.engine.run(checkout, "order-1", "tea"))

    scenario()
    assert told(caplog) == []


@workflow
async def sold_out(ctx: Context, days: int) -> None:
    if days:
        ctx.continue_as_new(days - 1)  # fusee: ignore
    raise LookupError("tea")


@pytest.mark.parametrize("days", [0, 2])
def test_a_failure_that_is_faster_than_its_caller_is_not_told_twice(
    days: int, caplog: pytest.LogCaptureFixture
) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(sold_out, strict=False) as world:
            run = await world.engine.start(sold_out, "order-1", days)
            with pytest.raises(WorkflowFailed):
                await run.result()

    scenario()
    assert told(caplog) == []


def test_runs_that_are_held_are_told_of_and_the_first_of_many_by_name(
    caplog: pytest.LogCaptureFixture,
) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(checkout) as world:
            for number in range(HOLDS_LOGGED_MAX + 5):
                await world.engine.start(checkout, f"order-{number}", "tea")
            log = world.log
        async with opened(sold_out, log=log) as without_code:
            await without_code.settle()

    scenario()
    lines = told(caplog)
    assert len(lines) == HOLDS_LOGGED_MAX
    assert lines[0].startswith("run order-0/1 is held (no-code): run order-0/1 is of checkout@1, ")
    assert "fusee runs list --status held" in lines[-1]


@workflow(hold_on=(LookupError,))
async def ships(ctx: Context, wait: str) -> None:
    await ctx.sleep(wait)
    raise LookupError("no such ship")


def test_a_run_that_is_held_hours_after_many_others_is_told_of(
    caplog: pytest.LogCaptureFixture,
) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(ships) as world:
            await world.engine.start(ships, "late", "3h")
            for number in range(HOLDS_LOGGED_MAX + 5):
                await world.engine.start(ships, f"order-{number}", "10m")
            for _ in ("in ten minutes", "in three hours"):
                await world.settle()
                assert world.skip()
            await world.settle()

    scenario()
    lines = told(caplog)
    assert len(lines) == HOLDS_LOGGED_MAX + 1
    assert lines[-1].startswith("run late/1 is held (hold_on:LookupError)")
