"""After a retry, `latest` keeps the items of a transactional step that had committed (IT-10)."""

import asyncio

import pytest

import fusee
from fusee import Context, Engine, WorkflowFailed, WorkflowFinished
from tests.embed.streams.writing import out
from tests.integrations.apps import with_one_driver
from tests.support.aio import in_loop


@with_one_driver
@pytest.mark.parametrize("failures", [1, 2])
@in_loop
async def test_the_item_of_a_committed_call_is_the_latest_until_a_reset_repeats_it(app, failures):
    errors, may_call = [ConnectionError] * failures, asyncio.Event()

    @app.step
    async def pay(sql) -> None:
        out.write_sync("receipt")

    async def failing_after_commit() -> None:
        await may_call.wait()
        await (pay() if app.is_async else asyncio.to_thread(pay))
        if errors:
            raise errors.pop()

    @fusee.workflow
    async def order(ctx: Context) -> None:
        await ctx.step(failing_after_commit)
        await ctx.sleep("1h")

    failing_after_commit.__dict__.update(pay.__dict__)
    may_call.set()
    async with Engine.open(":memory:", workflows=[order]) as engine:
        run = await engine.start(order, "a")
        for _ in range(failures):
            with pytest.raises(WorkflowFailed):
                await run.result()
            run = await run.retry()

        assert await run.latest(out, timeout="10s") == "receipt"

        may_call.clear()
        run = await run.reset(to=1, repeat_effects=True)
        await run.terminate()
        may_call.set()
        with pytest.raises(WorkflowFinished):
            await run.latest(out)


@with_one_driver
@in_loop
async def test_the_item_of_a_call_that_was_rolled_back_stays_void(app):
    errors = [ValueError]

    @app.step
    async def pay(sql) -> None:
        if errors:
            out.write_sync("receipt")
            raise errors.pop()

    @fusee.workflow
    async def order(ctx: Context) -> None:
        await ctx.step(pay)

    async with Engine.open(":memory:", workflows=[order]) as engine:
        with pytest.raises(WorkflowFailed):
            await engine.run(order, "a")
        run = await engine.get(order, "a").retry()

        with pytest.raises(WorkflowFinished):
            await run.latest(out)
