"""A deploy does not silently change whether an update has taken effect."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest

from fusee import Context, Engine, UpdateFailed, workflow
from fusee.engine.runs.lifecycle import reload
from fusee.testing import Replayer
from tests.support.aio import in_loop, until

limits = {"count": 0}


@workflow
async def cart(ctx: Context) -> list[int]:
    counts = []

    @ctx.on_update("add")
    def add(count: int) -> None:
        if count > limits["count"]:
            raise ValueError("too many")
        counts.append(count)

    await ctx.wait_for("go")
    return counts


@asynccontextmanager
async def with_changed_limit(before, after):
    limits["count"] = before
    async with Engine.open(":memory:", workflows=[cart], strict=False) as engine:
        run = await engine.start(cart, "w")
        with suppress(UpdateFailed):
            await run.update("add", 9)
        limits["count"] = after
        reload(engine.runtime.core, engine.runtime.core.table.remembered("w"))
        await run.signal("go")
        yield run


@pytest.mark.since_level(6, "an older run gets a warning")
@in_loop
async def test_an_update_that_no_longer_succeeds_holds_its_run():
    async with with_changed_limit(10, 5) as run:
        info = await until(run.describe, lambda info: info.held)

        assert "the success of update 'add'" in info.held_text
        assert "ValueError('too many')" in info.held_text
        limits["count"] = 10
        assert await (await run.retry()).result() == [9]


@in_loop
async def test_an_update_that_no_longer_fails_gets_a_warning(caplog):
    async with with_changed_limit(5, 10) as run:
        assert await run.result() == [9]

    assert "succeeds, but its caller was told that it failed" in caplog.text


def test_the_replayer_warns_of_an_update_that_no_longer_fails(tmp_path, caplog):
    async def record():
        async with Engine.open(tmp_path, workflows=[cart], strict=False) as engine:
            with pytest.raises(UpdateFailed):
                await (await engine.start(cart, "w")).update("add", 9)

    limits["count"] = 5
    asyncio.run(record())
    Replayer([cart], strict=False).replay_id(tmp_path, "w")
    assert "its caller was told" not in caplog.text

    limits["count"] = 10
    assert Replayer([cart], strict=False).replay_id(tmp_path, "w").same == 1
    assert "succeeds, but its caller was told that it failed" in caplog.text
