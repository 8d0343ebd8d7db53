"""Reasons, memos and status texts are encrypted, and a run can be ended without its key."""

from __future__ import annotations

import asyncio

from fusee import Context, Engine, workflow
from tests.support.aio import in_loop, until

KEY = bytes(range(32))


@workflow
async def flow(ctx: Context) -> str:
    ctx.set_status_text("secret status")
    try:
        await ctx.sleep("1d")
    except asyncio.CancelledError as error:
        return str(error)
    return ""


@workflow
async def sleeper(ctx: Context) -> None:
    await ctx.sleep("1d")


@in_loop
async def test_the_code_and_describe_see_the_values_and_the_files_do_not(tmp_path):
    async with Engine.open(tmp_path, workflows=[flow], key=KEY) as engine:
        run = await engine.options(memo={"note": "secret memo"}).start(flow, "a")

        await run.cancel("secret reason")

        assert await run.result() == "secret reason"
        info = await run.describe()
        assert (info.memo, info.status_text) == ({"note": "secret memo"}, "secret status")
    assert not any(b"secret" in path.read_bytes() for path in tmp_path.iterdir() if path.is_file())


@in_loop
async def test_an_engine_without_the_key_terminates_and_times_out_runs(tmp_path):
    async with Engine.open(tmp_path, workflows=[flow, sleeper], key=KEY) as engine:
        await engine.start(flow, "a")
        await engine.options(timeout=0.5, timeout_grace=0, memo={"n": 1}).start(sleeper, "b")

    async with Engine.open(tmp_path, workflows=[flow]) as engine:
        await engine.get(flow, "a").terminate()

        assert (await engine.get(flow, "a").describe()).status == "terminated"
        run = engine.get(sleeper, "b")
        info = await until(run.describe, lambda info: info.status != "running", every_s=0.01)
        assert info.status == "timed_out"
