"""Closing an engine leaves the application's own errors as they are."""

from __future__ import annotations

import pytest

from fusee import Context, Engine, workflow
from tests.support.aio import in_loop


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("go")


def stumble() -> None:
    raise KeyError("total")


@in_loop
async def test_an_error_that_closes_an_engine_with_a_loaded_run_keeps_its_traceback():
    async def application():
        async with Engine.open(":memory:", workflows=[waits]) as engine:
            await engine.start(waits, "a")
            stumble()

    with pytest.raises(KeyError) as raised:
        await application()

    assert [entry.name for entry in raised.traceback[-2:]] == ["application", "stumble"]
