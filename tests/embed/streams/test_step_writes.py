"""Steps write to streams: order, restart markers, ended attempts, bounds and back pressure."""

from __future__ import annotations

import asyncio
import contextvars
import threading
import time
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, current_step
from fusee.engine.streams.writes import STREAM_NAMES_MAX
from fusee.executor.item_buffer import WINDOW_BYTES
from fusee.record.kinds import Completed, ItemsWritten
from fusee.testing import Faults, Simulator
from sim.harness.engine_group import Group
from tests.embed.streams.writing import AT_ONCE, RESTART, calling, entries, other, out
from tests.support.aio import in_loop, in_loop_ahead, let_pass, spin, until
from tests.support.memory_worlds import HeldLog, MemoryLog, opened, records_in
from tests.support.steps import Held
from tests.support.waiting import wait_until


async def count_async(count: int) -> str:
    for number in range(count):
        await out.write(number)
    return "done"


def count_in_thread(count: int) -> str:
    for number in range(count):
        out.write_sync(number)
    return "done"


async def count_without_await(count: int) -> str:
    return count_in_thread(count)


def count_on_own_loop(count: int) -> str:
    return asyncio.run(count_async(count))


async def count_in_helper_thread(count: int) -> str:
    return await asyncio.to_thread(count_in_thread, count)


@fusee.step(process=True)
def count_in_process(count: int) -> str:
    return count_in_thread(count)


COUNTERS = [
    count_async,
    count_in_thread,
    count_without_await,
    count_on_own_loop,
    count_in_helper_thread,
    pytest.param(count_in_process, marks=pytest.mark.real),
]


@pytest.mark.parametrize("function", COUNTERS)
@in_loop
async def test_every_kind_of_step_writes_more_than_its_buffer_holds_in_order(function):
    flow = calling(function, 4_000)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")

        assert await entries(run) == list(range(4_000))
        assert await run.result() == "done"


@in_loop
async def test_read_only_steps_and_start_functions_write_under_their_positions():
    async def begin(completion: fusee.Completion[int]) -> None:
        await out.write(completion.token)

    @fusee.workflow
    async def flow(ctx: Context) -> int:
        await ctx.options(read_only=True).step(count_async, 1)
        return await ctx.await_completion("job", int, begin)

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        reader = run.read(out, restarts=False)
        first, second = await anext(reader), await anext(reader)
        await engine.complete(second.value, 7)

        assert [(one.position, one.attempt) for one in (first, second)] == [(1, 1), (2, 1)]
        assert await run.result() == 7


@in_loop
async def test_the_items_of_a_start_function_precede_an_outcome_that_overtakes_it():
    async def begin(completion: fusee.Completion[int]) -> None:
        await out.write("asking")
        await engine.complete(completion.token, 7)

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await out.write(await ctx.await_completion("job", int, begin))

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        assert await entries(await engine.start(flow, "a")) == ["asking", 7]


@in_loop
async def test_an_item_is_a_copy_and_a_bad_value_raises_in_the_step():
    numbers = fusee.Stream[list[int]]("out")

    async def step() -> list[str]:
        value, errors = [1], []
        await numbers.write(value)
        value.append(2)
        for bad in (object(), [1] * 600_000):
            try:
                await numbers.write(bad)
            except fusee.PayloadError as error:
                errors.append(f"{type(error).__name__}: {error}"[:37])
        return errors

    async with Engine.open(":memory:", workflows=[flow := calling(step)]) as engine:
        run = await engine.start(flow, "a")

        assert await entries(run) == [[1]]
        assert await run.result() == [
            "EncodeError: item of stream 'out': ex",
            "PayloadTooLarge: item of stream 'out'",
        ]


async def forgets_await() -> None:
    out.write("a")
    await out.write("b")


def forgets_sync() -> None:
    out.write("a")
    out.write_sync("b")


@fusee.workflow
async def forgetful(ctx: Context) -> None:
    out.write("first")
    await ctx.step(forgets_await)
    await ctx.step(forgets_sync)
    out.write("last")


@in_loop
async def test_a_write_without_await_is_reported_and_loses_no_item():
    async with Engine.open(":memory:", workflows=[forgetful]) as engine:
        with pytest.warns(RuntimeWarning, match="was never awaited") as warned:
            written = await entries(await engine.start(forgetful, "a"))

    assert written == ["first", "a", "b", "a", "b", "last"]
    assert [warning.filename for warning in warned] == [__file__] * 4


def test_a_write_outside_any_step_or_workflow_says_who_can_write():
    with pytest.raises(RuntimeError, match=r"only a step or workflow code .* 'out'.* a signal"):
        out.write_sync(1)


@in_loop
async def test_the_writes_of_one_iteration_share_a_record_that_precedes_the_outcome():
    async with opened(flow := calling(count_async, 100)) as world:
        await world.finish(world.engine.run(flow, "a"))

        kinds = [type(r) for r in world.records() if isinstance(r, ItemsWritten | Completed)]
        assert kinds == [ItemsWritten, Completed]


# ---------------------------------------------------------------- restart markers


@in_loop
async def test_each_retry_marks_the_streams_that_its_step_has_written_and_no_others():
    async def flaky() -> None:
        attempt = current_step().attempt
        if attempt < 3:
            await (out if attempt == 1 else other).write(attempt)
            raise ConnectionError

    async def silent() -> None:
        if current_step().attempt == 1:
            await asyncio.sleep(0.001)
            raise ConnectionError

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        retried = ctx.options(retry=AT_ONCE)
        await asyncio.gather(retried.step(silent), retried.step(flaky))

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")

        assert await entries(run) == [1, RESTART, RESTART]
        assert await entries(run, other) == [2, RESTART]
        places = [(entry.position, entry.attempt) async for entry in run.read(out)]
        assert places == [(2, 1), (2, 2), (2, 3)]


@in_loop
async def test_after_a_crash_at_any_point_the_items_since_the_last_marker_are_complete():
    async def slowly() -> None:
        for number in range(3):
            await out.write(number)
            await spin(3)

    async with opened(flow := calling(slowly)) as whole:
        await whole.finish(whole.engine.run(flow, "a"))

    found = []
    for length in range(1, len(whole.log)):
        async with opened(flow, log=whole.log[:length]) as world:
            run = world.engine.get(flow, "a")
            await world.finish(run.result())
            found.append(await entries(run))

    restarted = [[*range(count), RESTART, 0, 1, 2] for count in (1, 2, 3)]
    assert [one for one in found if one != [0, 1, 2]] == restarted


@pytest.mark.parametrize("ends_first", [False, True], ids=["running", "ended"])
@in_loop
async def test_a_deposed_primary_passes_on_no_outcome_whose_items_are_lost(ends_first):
    go_on, calls, commits = threading.Event(), [], [True]

    def step() -> int:
        calls.append(number := len(calls))
        out.write_sync("first")
        go_on.wait()
        out.write_sync("second")
        if not (number or ends_first):
            wait_until(lambda: len(calls) >= 2)
        return number

    flow, group = calling(step), Group(lambda: commits[0])
    async with group.joined(flow) as one, group.joined(flow) as two:
        group.elect(one)
        run = await two.engine.start(flow, "a")
        await run.latest(out)
        commits[0] = False
        go_on.set()
        await until(lambda: len(one.undecided) > ends_first)

        group.elect(two)
        commits[0] = True

        assert await entries(run) == ["first", RESTART, "first", "second"]
        assert await run.result() == 1


@in_loop
async def test_a_late_outcome_is_ignored_once_the_next_primary_has_written_for_its_step():
    calls, ends = [], [threading.Event(), threading.Event()]

    def step() -> int:
        calls.append(number := len(calls))
        if number:
            out.write_sync("first")
        ends[number].wait()
        if number:
            out.write_sync("second")
        return number

    flow, group = calling(step), Group()
    async with group.joined(flow) as one, group.joined(flow) as two:
        group.elect(one)
        run = await two.engine.start(flow, "a")
        await until(lambda: bool(calls))
        group.elect(two)
        await run.latest(out)

        ends[0].set()
        await until(lambda: not one.engine.runtime.runner.running)
        await spin(100)
        ends[1].set()

        assert (await entries(run), await run.result()) == (["first", "second"], 1)


# ---------------------------------------------------------------- attempts that have ended


@in_loop_ahead
async def test_a_thread_that_has_timed_out_can_write_nothing_more(loop):
    retried, errors = threading.Event(), []

    def slow() -> None:
        out.write_sync(current_step().attempt)
        if current_step().attempt == 2:
            retried.set()
            return
        retried.wait()
        try:
            out.write_sync("late")
        except fusee.StepCancelled as error:
            errors.append(str(error))

    flow = calling(slow, timeout="1h", retry=AT_ONCE)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await run.latest(out)
        await until(lambda: engine.runtime.runner.running[0].deadline is not None)
        let_pass(3600)
        await until(lambda: bool(errors))

        assert await entries(run) == [1, RESTART, 2]
        assert errors[0].startswith("attempt 1 of step a/1/1 has ended, so it cannot write")


@pytest.mark.parametrize("has_written", [False, True])
@in_loop
async def test_a_task_that_outlives_its_step_can_write_nothing_more(has_written):
    leftover: list[contextvars.Context] = []

    async def step() -> None:
        await count_async(has_written)
        leftover.append(contextvars.copy_context())

    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(step)
        await out.write("between")
        await ctx.wait_for("end")

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await until(lambda: bool(leftover))

        with pytest.raises(fusee.StepCancelled, match="has ended"):
            leftover[0].run(out.write_sync, "late")

        await run.signal("end", None)
        assert await entries(run) == [0] * has_written + ["between"]


@in_loop
async def test_a_cancelled_step_writes_during_its_cleanup_and_a_terminated_one_cannot():
    held, errors = Held(), []

    async def tidy() -> None:
        try:
            await held("work")
        finally:
            try:
                await out.write("cleanup")
            except fusee.StepCancelled:
                errors.append(current_step().key)

    async with Engine.open(":memory:", workflows=[flow := calling(tidy)]) as engine:
        cancelled = await engine.start(flow, "a")
        await held.called("work")
        await cancelled.cancel()
        assert await entries(cancelled) == ["cleanup"]

        terminated = await engine.start(flow, "b")
        await held.called("work")
        await terminated.terminate()
        await until(lambda: bool(errors))
        assert (await entries(terminated), errors) == ([], ["b/1/1"])


@fusee.step(process=True, on_cancel="abandon")
def until_refused(report: str) -> None:
    try:
        while True:
            out.write_sync("item")
            time.sleep(0.001)
    except fusee.StepCancelled as error:
        Path(report).write_text(str(error))


@pytest.mark.real
@in_loop
async def test_a_step_process_that_its_run_has_abandoned_can_write_nothing_more(tmp_path):
    @fusee.workflow
    async def flow(ctx: Context) -> None:
        step = ctx.step(until_refused, str(tmp_path / "report"))
        await ctx.wait_for("end")
        step.cancel()

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await run.latest(out)
        await run.signal("end", None)
        await engine.runtime.runner.idle(600)

        assert "has ended, so it cannot write" in (tmp_path / "report").read_text()


# ---------------------------------------------------------------- bounds


@pytest.mark.parametrize("function", COUNTERS)
@in_loop
async def test_a_step_that_passes_the_bound_fails_once_and_leaves_no_gap(function):
    flow = calling(function, 10**9, retry=fusee.Retry(None, initial=0))
    async with Engine.open(":memory:", workflows=[flow], stream_bytes=300_000) as engine:
        run = await engine.start(flow, "a")

        written = await entries(run)

        assert written == list(range(len(written)))
        assert len(written) > 1_000
        assert await run.result() == (
            "StreamLimitExceeded: the streams of run a/1 would have more than 300,000 bytes;"
            " write less, continue as new, or raise `stream_bytes=` in Engine.open"
        )


@in_loop
async def test_a_value_does_not_count_if_the_last_items_of_its_step_were_refused():
    async def step() -> str:
        for number in range(STREAM_NAMES_MAX + 1):
            await fusee.Stream[int](str(number)).write(number)
        return "done"

    async with Engine.open(":memory:", workflows=[flow := calling(step)]) as engine:
        text = await engine.run(flow, "a")

        assert text.startswith("StreamLimitExceeded: run a/1 would have more than 1,000 streams")


@pytest.mark.parametrize("is_async", [True, False], ids=["async", "thread"])
@in_loop
async def test_a_writer_that_never_pauses_waits_for_the_disk_and_ends_with_its_engine(is_async):
    count, ends = [0], []

    async def flood() -> None:
        try:
            while True:
                await out.write("x" * 1_000)
                count[0] += 1
        finally:
            ends.append(count[0])

    flow = calling(flood if is_async else lambda: asyncio.run(flood()), name="flood")
    limit = WINDOW_BYTES // 1_000
    async with opened(flow, storage=(disk := HeldLog())) as world:
        starting = asyncio.ensure_future(world.engine.start(flow, "a"))
        await until(lambda: bool(disk.held))
        disk.release()
        await starting
        await until(lambda: count[0] > limit - 5)
        await spin(200)
        assert count[0] <= limit

        while count[0] <= 2 * limit:
            await until(lambda: bool(disk.held))
            disk.release()
            await spin()
        world.node.stop(OSError("the disk has failed"))
    await until(lambda: bool(ends))

    written = sum(r.count for _, r in records_in(world.log) if type(r) is ItemsWritten)
    assert ends[0] <= written + limit


@in_loop
async def test_a_writer_waits_while_the_run_store_lags():
    async with opened(flow := calling(count_async, 4_000), storage=MemoryLog()) as world:
        run = await world.engine.start(flow, "a")
        world.node.slow(True)
        await spin(200)
        assert not world.records(Completed)

        world.node.slow(False)

        assert await entries(run) == list(range(4_000))


def test_the_simulator_runs_writers_in_threads_and_as_stubs():
    @fusee.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(count_in_thread, 3_000)
        await ctx.step(count_async, 5)

    async def stub(count: int) -> str:
        await out.write("stub")
        return "done"

    async def scenario(sim):
        return await entries(await sim.engine.start(flow, "a"))

    simulator = Simulator([flow])
    simulator.stub(count_async, stub)

    assert simulator.run(scenario) == [*range(3_000), "stub"]


async def count_slowly(count: int) -> None:
    for number in range(count):
        await out.write(number)
        await asyncio.sleep(0.01)


@fusee.workflow
async def counting(ctx: Context) -> None:
    for round_ in range(3):
        await other.write(round_)
        await ctx.step(count_slowly, 3)
    await other.write("end")


@pytest.mark.parametrize("key", [None, bytes(range(32))], ids=["plain", "encrypted"])
def test_under_random_crashes_a_reader_that_heeds_restarts_has_each_item_once(key):
    async def scenario(sim):
        await (run := await sim.engine.start(counting, "a")).result()
        return [entry async for entry in run.read(out)], await entries(run, other)

    restarts = 0
    for seed in range(4):
        simulator = Simulator([counting], seed=seed, faults=Faults(crash=0.3), key=key)
        of_steps, of_code = simulator.run(scenario)

        kept: dict[int, list[int]] = {1: [], 2: [], 3: []}
        for entry in of_steps:
            is_restart = isinstance(entry, fusee.StreamRestart)
            kept[entry.position] = [] if is_restart else [*kept[entry.position], entry.value]
            restarts += is_restart
        assert (list(kept.values()), of_code) == ([[0, 1, 2]] * 3, [0, 1, 2, "end"])
    assert restarts
