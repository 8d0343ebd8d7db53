"""The broker says whether other work waits for a function whose outcome cannot count."""

import pytest

from fusee import Context, Engine, Limit, remote_step, workflow
from tests.support.aio import in_loop, until
from tests.support.fakes.step_workers import ScriptedWorker

export = remote_step[str, None]("export", pool="gpu")
ONE_AT_A_TIME = Limit("exports", 1)


@workflow
async def monthly(ctx: Context, key: str | None) -> None:
    limit = None if key is None else ONE_AT_A_TIME.key(key)
    await ctx.options(limit=limit).step(export, "may")


@pytest.mark.parametrize(
    ("first", "second", "is_full", "is_harmless"),
    [
        pytest.param(None, None, False, True, id="another slot is free"),
        pytest.param(None, None, True, False, id="work waits for the slot"),
        pytest.param("a", "b", False, True, id="work needs another permit"),
        pytest.param("a", "a", False, False, id="work waits for the permit"),
    ],
)
@in_loop
async def test_a_function_is_harmless_until_work_waits_for_it(first, second, is_full, is_harmless):
    async with Engine.open(":memory:", workflows=[monthly]) as engine:
        worker = ScriptedWorker(engine)
        run = await engine.start(monthly, "first", first)
        token, _ = await worker.take()
        await run.terminate()

        async def renew():
            steps = [] if is_full else ["another"]
            return await worker.ask(running=[token], steps=steps, is_closing=True)

        assert (await until(renew, lambda reply: reply.ended)).harmless == [token]
        later = await engine.start(monthly, "second", second)
        await until(later.describe, lambda info: info.pending)

        reply = await until(renew, lambda reply: bool(reply.harmless) == is_harmless)
        assert reply.ended == [token]
