"""`Run.latest` returns no void item."""

import asyncio
from itertools import count

import pytest

import fusee
from fusee import Context, Engine
from fusee.engine.streams.latest import WINDOW_ENTRIES
from tests.embed.streams.reading import (
    collect,
    engine_in,
    in_every_mode,
    say,
    speaker,
    spoken,
    take,
    tell,
    tokens,
    until_waiting,
    url,
)
from tests.support.aio import in_loop


@in_every_mode
@in_loop
async def test_after_a_reset_it_returns_a_kept_item_or_waits_for_a_new_one(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, table):
        run = await spoken(engine, "say kept", "continue", "url old", "say void")
        await take(run.read(tokens), 2)

        fresh = await engine.get(speaker, "a").reset(to=1, repeat_effects=True, reapply="none")

        assert await fresh.latest(tokens) == "kept"
        waiting = asyncio.ensure_future(fresh.latest(url))
        await until_waiting(table)
        await tell(run, "url new")
        assert await waiting == "new"
        await fresh.reset(to=1, repeat_effects=True, reapply="none")
        await tell(run, "end")
        with pytest.raises(fusee.WorkflowFinished):
            await run.latest(url)


@pytest.mark.parametrize("key", [None, bytes(range(32))], ids=["clear", "encrypted"])
@pytest.mark.parametrize("attempts", [1, 2], ids=["the run is retried", "the step is"])
@pytest.mark.parametrize(("details", "expected"), [((), "code"), ((1,), "step")])
@in_loop
async def test_a_failed_attempt_counts_only_if_the_next_resumes(details, expected, attempts, key):
    calls = count()

    @fusee.step(retry=fusee.Retry(attempts, initial="1ms"))
    async def once() -> None:
        if not next(calls):
            await say(["step"] * 3 * WINDOW_ENTRIES)
            fusee.current_step().heartbeat(*details)
            raise ConnectionError

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await tokens.write("code")
        await url.write("another stream")
        await ctx.step(once)

    async with Engine.open(":memory:", workflows=[flow], key=key) as engine:
        run = await engine.start(flow, "a")
        await collect(run.read(tokens))
        if attempts == 1:
            await (await run.retry()).result()

        for _ in range(2):  # The second time, the store has the items.
            assert await run.latest(tokens) == expected
            await engine.count()


@pytest.mark.parametrize(
    ("attempts", "expected"),
    [
        (["say", "beat", ""], "code"),
        (["say url", "beat", "url", "url"], "code"),
        (["say", "say beat", "", ""], "attempt 2"),
        (["say url beat", "url", "url"], "attempt 1"),
    ],
    ids=str,
)
@in_loop
async def test_details_do_not_bring_back_an_item_that_was_void_before_them(attempts, expected):
    @fusee.step(retry=fusee.Retry(len(attempts), initial="1ms"))
    async def act() -> None:
        step = fusee.current_step()
        for action in attempts[step.attempt - 1].split():
            if action == "beat":
                step.heartbeat(1)
            else:
                await (tokens if action == "say" else url).write(f"attempt {step.attempt}")
        if step.attempt < len(attempts):
            raise ConnectionError

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await tokens.write("code")
        await ctx.step(act)

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        await engine.run(flow, "a")

        assert await engine.get(flow, "a").latest(tokens) == expected
