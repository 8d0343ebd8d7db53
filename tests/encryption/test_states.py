"""With encryption, lists know each run's state, step and attempt, and no error."""

from __future__ import annotations

import asyncio

import pytest

from fusee import BadQuery, Context, Engine, Retry, WorkflowFailed, workflow
from tests.support.aio import in_loop, until

KEY = bytes(range(32))


class SecretError(Exception):
    pass


async def charge() -> None:
    raise SecretError("secret text")


async def never_ends() -> None:
    await asyncio.Event().wait()


@workflow
async def insists(ctx: Context) -> None:
    await ctx.options(retry=Retry(None, initial="1h", max="1h")).step(charge)


@workflow
async def gives_up(ctx: Context) -> None:
    other = ctx.step(never_ends)
    try:
        await ctx.options(retry=Retry(2, initial="1ms")).step(charge)
    finally:
        other.cancel()


async def problems_of(engine):
    return {r.id: (r.state, r.step, r.attempt, r.error, r.error_type) async for r in engine.runs()}


@in_loop
async def test_errors_are_in_no_row_and_in_no_file(tmp_path):
    async with Engine.open(tmp_path, workflows=[insists, gives_up], key=KEY) as engine:
        run = await engine.start(insists, "retrying")
        with pytest.raises(WorkflowFailed):
            await engine.run(gives_up, "failed")
        await until(lambda: engine.count("state = 'retrying'"), every_s=0.005)

        assert await problems_of(engine) == {
            "retrying": ("retrying", "charge", 2, None, None),
            "failed": (None, "charge", 2, None, None),
        }
        assert (await engine.count("GROUP BY step")).groups == {"charge": 2}
        assert "secret text" in (await run.describe()).pending[0].last_error
    stored = b"".join(path.read_bytes() for path in tmp_path.iterdir() if path.is_file())
    assert b"secret text" not in stored
    assert b"SecretError" not in stored


@pytest.mark.parametrize(
    "query", ["error = 'KeyError'", "NOT run.error_type IS NULL", "GROUP BY error_type"]
)
@in_loop
async def test_a_query_on_errors_says_why_it_is_refused(query):
    async with Engine.open(":memory:", workflows=[insists], key=KEY) as engine:
        await engine.start(insists, "first encrypted run")

        with pytest.raises(BadQuery, match="payloads are encrypted"):
            await engine.count(query)


@in_loop
async def test_errors_from_before_encryption_was_turned_on_leave_the_lists(tmp_path):
    async with Engine.open(tmp_path, workflows=[gives_up]) as engine:
        with pytest.raises(WorkflowFailed):
            await engine.run(gives_up, "failed")

    async with Engine.open(tmp_path, workflows=[gives_up], key=KEY) as engine:
        await engine.start(gives_up, "first encrypted run")

        assert (await problems_of(engine))["failed"] == (None, "charge", 2, None, None)
