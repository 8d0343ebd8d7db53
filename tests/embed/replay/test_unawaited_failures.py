"""A failed step is reported if no code can await it, and never in a correct program."""

import asyncio
from contextlib import suppress

import pytest

from fusee import Context, workflow
from tests.embed.replay.test_diagnostics import codes_in, fail
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


async def work() -> None:
    pass


async def go_on(ctx):
    await ctx.wait_for("go")
    await ctx.step(work)


async def drops_it(ctx):
    ctx.step(fail)
    await go_on(ctx)


async def keeps_it(ctx):
    step = ctx.step(fail)
    await go_on(ctx)
    assert step.done()


async def returns_before_it_fails(ctx):
    await go_on(ctx)
    ctx.step(fail)


async def drops_it_after_a_handled_error(ctx):
    with suppress(ValueError):
        await ctx.step(fail)
    await drops_it(ctx)


async def awaits_it_later(ctx):
    step = ctx.step(fail)
    await go_on(ctx)
    with suppress(ValueError):
        await step


async def stops_at_the_first_error(ctx):
    steps = [ctx.step(fail), ctx.step(fail)]
    await go_on(ctx)
    with suppress(ValueError):
        for step in steps:
            await step


async def gathers(ctx):
    with suppress(ValueError):
        await asyncio.gather(ctx.step(fail), ctx.step(fail))
    await go_on(ctx)


async def races(ctx):
    await asyncio.wait([ctx.step(work), ctx.step(fail)], return_when=asyncio.FIRST_COMPLETED)
    await go_on(ctx)


async def takes_the_first(ctx):
    await next(asyncio.as_completed([ctx.step(work), ctx.step(fail)]))
    await go_on(ctx)


async def gives_up_on_a_shield(ctx):
    asyncio.shield(ctx.step(fail)).cancel()
    await go_on(ctx)


async def cancels_it(ctx):
    step = ctx.step(fail)
    await go_on(ctx)
    step.cancel()


async def is_cancelled(ctx):
    step = ctx.step(fail)
    await go_on(ctx)
    await ctx.external(ctx.info.id).cancel()
    await ctx.wait_for("never")
    await step


async def fails_by_itself(ctx):
    await keeps_it(ctx)
    raise ValueError("no stock")


async def status_of(body, restarts, **settings):
    @workflow(name="order")
    async def order(ctx: Context) -> None:
        await body(ctx)

    async def finish(world):
        run = world.engine.get(order, "o")
        await run.signal("go")
        await world.settle()
        return (await run.describe()).status

    async with opened(order, **settings) as world:
        await world.engine.start(order, "o")
        await world.settle()
        if not restarts:
            return await finish(world)
    async with opened(order, log=world.log, **settings) as world:
        return await finish(world)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    "body", [drops_it, keeps_it, returns_before_it_fails, drops_it_after_a_handled_error]
)
@in_loop
async def test_a_lost_failure_is_reported(body, restarts, caplog):
    assert await status_of(body, restarts, strict=False) == "completed"
    assert codes_in(caplog) == ["unawaited-failure"]
    assert "the error of step 'fail' was never retrieved" in caplog.text
    assert await status_of(body, restarts) == "running"
    assert "is held (diagnostic:unawaited-failure)" in caplog.text


async def ping() -> None:
    raise ConnectionError


async def discards_it(ctx):
    for _round in range(2):
        _ = ctx.step(ping)
        await ctx.step(work)
    await go_on(ctx)
    _ = ctx.options(name="last").step(ping)


@pytest.mark.parametrize("restarts", [False, True])
@in_loop
async def test_a_step_that_is_assigned_to_an_underscore_may_fail(restarts, caplog):
    assert await status_of(discards_it, restarts) == "completed"
    assert "the error of step 'last' was never retrieved" in caplog.text
    assert codes_in(caplog) == []


@workflow
async def audit(ctx: Context) -> None:
    raise ValueError("no auditor")


@pytest.mark.parametrize(
    ("child_id", "held"), [("audit", None), ("o", "diagnostic:unawaited-failure")]
)
@in_loop
async def test_an_abandoned_child_may_fail_but_must_start(child_id, held):
    @workflow
    async def order(ctx: Context) -> None:
        ctx.options(close_policy="abandon").child(audit, child_id)
        await go_on(ctx)

    async with opened(order, audit) as world:
        run = await world.engine.start(order, "o")
        await world.settle()
        await run.signal("go")
        await world.settle()

        info = await run.describe()
    assert (info.status, info.held) == ("running" if held else "completed", held)


@pytest.mark.parametrize("body", [drops_it, keeps_it])
@in_loop
async def test_an_upgrade_holds_no_run_for_a_failure_that_it_has_recorded(body):
    @workflow
    async def order(ctx: Context) -> None:
        await body(ctx)

    async with opened(order, strict=False) as world:
        world.engine.runtime.backend.node.format_level = 8
        await world.engine.start(order, "o")
        await world.settle()

    async with opened(order, log=world.log) as world:
        await world.engine.get(order, "o").signal("go")
        assert await world.finish(world.engine.get(order, "o").result()) is None


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    ("body", "status"),
    [
        (awaits_it_later, "completed"),
        (stops_at_the_first_error, "completed"),
        (gathers, "completed"),
        (races, "completed"),
        (takes_the_first, "completed"),
        (gives_up_on_a_shield, "completed"),
        (cancels_it, "completed"),
        (is_cancelled, "cancelled"),
        (fails_by_itself, "failed"),
    ],
)
@in_loop
async def test_a_correct_program_is_not_held(body, status, restarts):
    assert await status_of(body, restarts) == status
