"""The streams of a run stay readable when the retention of earlier runs ends."""

import pytest

from fusee import RunNotFound
from fusee.api.requests import Request
from fusee.engine.streams.ends import end_before
from fusee.record.items import FIRST_RUN_START, offset_of
from fusee.testing import Simulator
from sim.harness.engine_group import Group
from tests.embed.streams.reading import (
    collect,
    errors,
    speaker,
    spoken,
    take,
    tell,
    tokens,
    url,
    values,
)
from tests.support.aio import in_loop


@pytest.mark.parametrize(("order", "stream"), [("say link", tokens), ("url link", url)], ids=str)
def test_the_items_that_retries_keep_expire_with_the_last_retry(order, stream):
    async def scenario(sim):
        errors.extend([ConnectionError(), ConnectionError()])
        first, newest = await spoken(sim.engine, order, "stumble"), sim.engine.get(speaker, "a")
        for _ in range(2):
            await collect(first.read(tokens))
            await newest.retry()

        await sim.advance("30d")
        await tell(newest, "end")
        await sim.advance("6d")

        assert values(await collect(newest.read(stream)))[0] == "link"
        await sim.advance("2d")
        assert await sim.engine.count() == 0

    Simulator(workflows=[speaker], seed=1).run(scenario)


def test_a_run_expires_on_time_if_its_reset_keeps_no_item():
    async def scenario(sim):
        run = await spoken(sim.engine, "say a")
        await run.latest(tokens)
        await run.reset(to=1, repeat_effects=True)

        await sim.advance("8d")

        assert await sim.engine.count() == 1

    Simulator(workflows=[speaker], seed=1).run(scenario)


def test_a_reader_passes_over_expired_runs_only_if_it_has_all_their_items():
    async def scenario(sim):
        run = await spoken(sim.engine, "say a", "url one", "continue", "url two")
        (said,), (one, two) = await take(run.read(tokens), 1), await take(run.read(url), 2)
        await sim.advance("1d")  # The run is parked, and forgets its totals.
        await tell(run, "continue", "continue")
        await sim.advance("8d")
        run = sim.engine.get(speaker, "a")
        await tell(run, "say b", "continue", "url three", "end")

        assert values(await collect(run.read(tokens, after=said.offset))) == ["b"]
        assert values(await collect(run.read(url, after=two.offset))) == ["three"]
        with pytest.raises(RunNotFound, match="run a/1 is gone"):
            await collect(run.read(url, after=one.offset))

    Simulator(workflows=[speaker], seed=1).run(scenario)


@pytest.mark.parametrize("after", [FIRST_RUN_START, offset_of(2, 0)])
def test_a_reader_of_an_empty_stream_passes_over_expired_runs_of_its_chain(after):
    async def scenario(sim):
        await spoken(sim.engine, "continue", "say missed", "continue")
        await sim.advance("8d")
        run = sim.engine.get(speaker, "a")
        await tell(run, "url one", "end")

        assert values(await collect(run.read(url, after=after))) == ["one"]
        with pytest.raises(RunNotFound):
            await collect(run.read(tokens, after=after))
        await sim.advance("8d")
        await spoken(sim.engine, "url unrelated", "end")
        with pytest.raises(RunNotFound):
            await collect(run.read(url, after=after))

    Simulator(workflows=[speaker], seed=1).run(scenario)


def test_a_reader_passes_over_an_expired_reset_unless_that_has_marked_its_stream():
    async def scenario(sim):
        errors.append(ConnectionError())
        first = await spoken(sim.engine, "url one", "continue", "stumble")
        (one,), (half,) = await collect(first.read(url)), await collect(first.read(tokens))
        run = sim.engine.get(speaker, "a")
        await run.reset(to=1, repeat_effects=True, reapply="none")
        await tell(run, "continue")
        await sim.advance("8d")
        await tell(run, "url two", "end")

        assert values(await collect(run.read(url, after=one.offset))) == ["two"]
        with pytest.raises(RunNotFound):
            await collect(run.read(tokens, after=half.offset))

    Simulator(workflows=[speaker], seed=1).run(scenario)


@in_loop
async def test_a_run_that_has_continued_below_level_6_may_have_written_any_stream(monkeypatch):
    monkeypatch.setattr(Request, "check_level", lambda *_: None)  # As the release of level 5.
    async with (group := Group()).joined(speaker) as one:
        one.format_level = 5
        group.elect(one)
        run = await spoken(one.engine, "say unrecorded", "continue", "url one")
        await run.latest(url)
        one.format_level = 8

        await tell(run, "continue", "continue", "end")
        await run.result()

        runs = [one.engine.runtime.core.table.peek("a", ordinal) for ordinal in (2, 3, 4)]
        assert [end_before(run, "tokens") for run in runs] == [offset_of(2, 0)] * 3
