"""Steps of pools write to streams. A scripted step worker plays the other side."""

import asyncio

import pytest

import fusee
from fusee import Engine
from tests.embed.group.test_calls import three
from tests.embed.steps.test_pools import embedding, failure_of, opened, started
from tests.embed.streams.writing import RESTART, entries
from tests.server.scripted import with_manual_time
from tests.support.aio import spin
from tests.support.fakes.step_workers import ScriptedWorker, in_time


@with_manual_time
async def test_a_repeated_or_overlapping_write_adds_only_the_new_items():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)
        token, _ = await worker.take()

        twice = await asyncio.gather(*(worker.write(token, 0, "a", None) for _ in range(2)))
        later = [await worker.write(token, 1, None, "c"), await worker.write(token, 0, "a")]
        await worker.finish(token, value=[1.0], written=3)

        assert [*twice, *later] == ["recorded"] * 4
        assert await worker.write(token, 3, "after the finish") == "refused"
        assert await entries(run) == ["a", None, "c"]


@with_manual_time
async def test_a_lost_step_worker_that_comes_back_can_neither_write_nor_finish():
    async with opened() as engine:
        run, first, second = await started(engine), *(ScriptedWorker(engine, n) for n in "12")
        old, _ = await first.take()
        await first.write(old, 0, "old")
        new, _ = await in_time(second.take())

        assert await first.write(old, 1, "late") == "refused"
        assert await first.finish(old, value=[1.0]) == "refused"
        assert await second.write(new, 0, "new") == "recorded"
        assert await second.finish(new, value=[2.0]) == "recorded"
        assert (await entries(run), await run.result()) == (["old", RESTART, "new"], [2.0])


@with_manual_time
async def test_an_attempt_that_has_timed_out_cannot_write_behind_the_marker_of_its_retry():
    async with opened() as engine:
        run, worker = await started(engine, timeout=2, attempts=2), ScriptedWorker(engine)
        late, _ = await worker.take()
        await worker.write(late, 0, "early")
        await in_time(worker.keep(late))
        token, _ = await in_time(worker.take())

        assert await worker.write(late, 1, "late") == "refused"

        await worker.finish(token, value=[2.0])
        assert await entries(run) == ["early", RESTART]


@with_manual_time
async def test_no_outcome_counts_whose_items_the_run_lacks_and_the_third_one_fails_the_step():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)

        token, _ = await worker.take()
        assert await worker.write(token, 1, "after a gap") == "refused"
        assert await worker.finish(token, value=[1.0]) == "refused"
        for _ in range(2):
            token, _ = await in_time(worker.take())
            await worker.write(token, 0, "one of two")
            assert await worker.finish(token, value=[1.0], written=2) == "refused"

        assert 'counts "first" and "written"' in str(await failure_of(run))
        assert await entries(run) == ["one of two", RESTART, "one of two"]


@pytest.mark.parametrize(
    ("stream", "size", "error"),
    [
        ("out", 20_000, fusee.StreamLimitExceeded),
        ("out", 1_100_000, fusee.PayloadTooLarge),
        (" ", 1, fusee.DecodeError),
    ],
)
@with_manual_time
async def test_items_that_the_run_cannot_take_fail_the_step_for_good(stream, size, error):
    async with Engine.open(":memory:", workflows=[embedding], stream_bytes=10_000) as engine:
        run, worker = await started(engine, attempts=3), ScriptedWorker(engine)
        token, _ = await worker.take()

        assert await worker.write(token, 0, "x" * size, stream=stream) == "refused"

        assert type(await failure_of(run)) is error


@pytest.mark.parametrize("surviving", [0, 9], ids=["lost", "kept"])
@with_manual_time
async def test_a_write_that_a_failover_interrupts_counts_once_and_its_step_goes_on(surviving):
    async with three(embedding) as (group, replicas):
        run, worker = await started(replicas[2].engine), ScriptedWorker(replicas[2].engine)
        token, _ = await in_time(worker.take())
        await worker.write(token, 0, "a")
        group.pace = lambda: False
        writing = asyncio.ensure_future(worker.write(token, 1, "b"))
        await spin(100)
        assert replicas[0].undecided
        assert not writing.done()

        group.elect(replicas[1], surviving)
        group.pace = lambda: True

        assert await in_time(writing) == await worker.write(token, 2, "c") == "recorded"
        assert await worker.finish(token, value=[1.0], written=3) == "recorded"
        assert await entries(run) == ["a", "b", "c"]
