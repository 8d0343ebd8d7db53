"""After any resets, retries and forks, a reader that obeys the markers has only what counts."""

import asyncio
from itertools import count
from random import Random

import pytest
from msgspec.structs import replace

from fusee import (
    Context,
    Engine,
    StreamRestart,
    WorkflowFailed,
    workflow,
)
from fusee.engine.reports.page_types import ItemPage
from fusee.engine.streams.read import MARKERS_MAX
from fusee.record.items import RUN_OFFSETS
from tests.embed.streams.reading import (
    collect,
    engine_in,
    in_every_mode,
    say,
    spoken,
    tokens,
    url,
    values,
)
from tests.support.aio import in_loop

numbers = count()
KEY = bytes(range(32))


def kept(entries):
    items = []
    for entry in entries:
        if isinstance(entry, StreamRestart):
            items = [item for item in items if not entry.voids(item)]
        else:
            items.append(entry)
    return values(items)


def writer(random):
    """Return a workflow that returns what it has written. Its steps fail now and then."""

    async def speak() -> str:
        await tokens.write(word := f"step {next(numbers)}")
        if random.random() < 0.15:
            raise ConnectionError
        return word

    @workflow
    async def flow(ctx: Context, rounds: list[list[int]], said: list[str]) -> list[str]:
        for width in rounds[0]:
            said.append(f"code after {said[-1:]}"[:40])
            await tokens.write(said[-1])
            said += await asyncio.gather(*(ctx.step(speak) for _ in range(width)))
        return ctx.continue_as_new(rounds[1:], said) if rounds[1:] else said

    return flow


async def retried_to_the_end(engine, flow, name):
    try:
        return await engine.get(flow, name).result()
    except WorkflowFailed:
        await engine.get(flow, name).retry()
    return await retried_to_the_end(engine, flow, name)


@pytest.mark.parametrize("seed", range(12))
@in_loop
async def test_a_reader_is_left_with_the_items_of_the_result(seed):
    random = Random(seed)
    flow, rounds = writer(random), [random.choices([1, 1, 3], k=4) for _ in range(1 + seed % 2)]
    async with Engine.open(":memory:", workflows=[flow], key=None if seed % 3 else KEY) as engine:
        run = await engine.start(flow, "a", rounds, [])
        await retried_to_the_end(engine, flow, "a")

        for _ in range(4):
            await engine.get(flow, "a").reset(
                to=random.randint(1, sum(rounds[-1])), repeat_effects=True
            )
            said = await retried_to_the_end(engine, flow, "a")

            left = kept(await collect(run.read(tokens)))
            assert sorted(left) == sorted(said)
            assert await run.latest(tokens) == left[-1]

        fork = await engine.get(flow, "a").reset(to=3, new_id="b", repeat_effects=True)
        await retried_to_the_end(engine, flow, "b")
        await engine.get(flow, "b").reset(to=1, repeat_effects=True)
        of_fork = (await retried_to_the_end(engine, flow, "b"))[-4 - sum(rounds[-1]) :]
        assert sorted(kept(await collect(fork.read(tokens)))) == sorted(of_fork)
        assert sorted(kept(await collect(run.read(tokens)))) == sorted(said)


@in_every_mode
@in_loop
async def test_each_void_step_has_a_marker_at_which_a_reader_can_resume(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, _):
        run = await spoken(engine, "say a", "say b", "url u", "say c", "end")
        await run.result()

        await (await run.reset(to=3, repeat_effects=True)).result()

        entries = await collect(run.read(tokens))
        assert values(entries) == ["a", "b", "c", 7, 4, 3, "b", "c"]
        for index, entry in enumerate(entries, 1):
            assert await collect(run.read(tokens, after=entry.offset)) == entries[index:]
        for restarts in (True, "all"):
            assert kept(await collect(run.read(url, restarts=restarts))) == ["u"]
        for offset in (RUN_OFFSETS // 2, 2 * RUN_OFFSETS - 1):
            with pytest.raises(ValueError, match="no item of 'a' has the offset"):
                await collect(run.read(tokens, after=offset))


@pytest.mark.parametrize("half", [[], ["Hel"]], ids=["before its first item", "after it"])
@in_loop
async def test_a_retry_voids_what_the_code_wrote_about_a_failed_step(half):
    calls = count()

    async def model() -> None:
        if not next(calls):
            await say(half)
            raise ConnectionError
        await say(["Hello"])

    @workflow
    async def flow(ctx: Context) -> None:
        await tokens.write("question")
        try:
            await ctx.step(model)
        except ConnectionError:
            await tokens.write("failed")
            raise

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await retried_to_the_end(engine, flow, "a")

        assert kept(await collect(run.read(tokens, restarts="all"))) == ["question", "Hello"]


class WithoutBounds:
    """A caller whose markers lack `void_after`, as those of a primary on 0.3.0 do."""

    format_level = 5

    def __init__(self, caller):
        self._caller = caller

    async def call(self, request):
        reply = await self._caller.call(request)
        if not isinstance(reply, ItemPage):
            return reply
        return replace(reply, entries=[replace(one, void_after=0) for one in reply.entries])


@pytest.mark.slow
@pytest.mark.stays("the time of a long run")
@in_loop
async def test_many_markers_take_several_pages():
    words = [str(number) for number in range(MARKERS_MAX + 2)]

    @workflow
    async def flow(ctx: Context) -> None:
        for word in words:
            await ctx.step(say, [word])

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await run.result()

        await run.reset(to=1, repeat_effects=True)

        assert kept(await collect(run.read(tokens))) == words
