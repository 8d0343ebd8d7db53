"""A fork gives up on a run that its source had only joined, as its source did (CH-5)."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

from fusee import Context, Engine, workflow
from tests.support.aio import in_loop


async def note(text: str) -> str:
    return text


@workflow
async def shared(ctx: Context) -> None:
    try:
        await ctx.wait_for("never")
    finally:
        await ctx.wait_for("cleaned up")


@workflow
async def joiner(ctx: Context) -> str:
    joined = ctx.options(on_conflict="use_existing").child(shared, "shared")
    await joined.started()
    with suppress(TimeoutError):
        await asyncio.wait_for(joined, 0.001)
    return await ctx.step(note, "went on")


@pytest.mark.since_level(4, "a run has children")
@pytest.mark.parametrize("is_cancelled", [False, True], ids=["running", "cleaning up"])
@pytest.mark.parametrize("position", [4, 5])
@in_loop
async def test_a_fork_and_its_fork_end_while_the_joined_run_goes_on(
    position: int, is_cancelled: bool
) -> None:
    async with Engine.open(":memory:", workflows=[shared, joiner]) as engine:
        joined = await engine.start(shared, "shared")
        run = await engine.start(joiner, "source")
        await run.result()
        if is_cancelled:
            await joined.cancel()

        for name in ("fork", "fork of the fork"):
            run = await run.reset(to=position, new_id=name, repeat_effects=True)

            assert await run.result() == "went on"
        assert (await joined.describe()).status == "running"
