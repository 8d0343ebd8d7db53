"""What a cancellation does, for each thing that a run may be waiting for."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable

import pytest

import fusee
from fusee import Context, Retry, StepCancelled, workflow
from fusee.engine.runs.lifecycle import hold
from fusee.engine.runs.run_state import Hold
from fusee.record.kinds import Controlled
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import HeldLog, opened


async def echo(text: str) -> str:
    return text


async def hang() -> None:
    await asyncio.Event().wait()


async def decline() -> None:
    raise ConnectionError("down")


async def in_timeout(ctx: Context) -> None:
    async with asyncio.timeout(3600):
        await ctx.wait_for("go")


async def in_task_group(ctx: Context) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(asyncio.sleep(3600))
        group.create_task(in_timeout(ctx))


WAITS: dict[str, Callable[[Context], Awaitable[object]]] = {
    "sleep": lambda ctx: ctx.sleep("1h"),
    "asyncio.sleep": lambda ctx: asyncio.sleep(3600),
    "signal": lambda ctx: ctx.wait_for("go"),
    "signal with timeout": lambda ctx: ctx.wait_for("go", timeout="1h"),
    "condition": lambda ctx: ctx.condition(lambda: False, timeout="1h"),
    "step": lambda ctx: ctx.step(hang),
    "read-only step": lambda ctx: ctx.options(read_only=True).step(hang),
    "retry delay": lambda ctx: ctx.options(retry=Retry(None, initial="1h", max="1h")).step(decline),
    "asyncio.timeout": in_timeout,
    "asyncio.wait_for": lambda ctx: asyncio.wait_for(ctx.wait_for("go"), 3600),
    "task group": in_task_group,
    "gather": lambda ctx: asyncio.gather(ctx.step(hang), ctx.sleep("1h")),
    "no operation": lambda ctx: asyncio.Event().wait(),
}


@workflow
async def waiting(ctx: Context, kind: str) -> None:
    try:
        await WAITS[kind](ctx)
    except asyncio.CancelledError as error:
        await ctx.step(echo, str(error))
        raise


@pytest.mark.parametrize("kind", WAITS)
@in_loop
async def test_the_code_gets_cancelled_error_wherever_it_waits_and_after_any_crash(kind):
    async with opened(waiting) as world:
        run = await world.engine.start(waiting, "a", kind)
        await world.settle()

        await run.cancel("why")

        with pytest.raises(fusee.WorkflowCancelled) as raised:
            await run.result()
        info, journal = await run.describe(), await run.journal()
        assert (raised.value.reason, info.status, info.close_reason) == ("why", "cancelled", "why")
        assert [entry.kind for entry in journal[-2:]] == ["cancellation", "step"]
        assert journal[-1].outcome == '"why"'
        assert len(world.core.timers) == 0
        log = world.log
    requested = next(i for i, ticket in enumerate(log) if b"why" in ticket[0])
    for count in range(requested + 1, len(log)):
        async with opened(waiting, log=log[:count]) as again:
            run = again.engine.get(waiting, "a")
            with pytest.raises(fusee.WorkflowCancelled):
                await again.finish(run.result())
            assert (await run.journal())[-1].outcome == '"why"'


calls: list[str] = []


async def note(text: str) -> str:
    calls.append(text)
    return text


@workflow
async def two_steps(ctx: Context, read_only: bool = False) -> str:
    try:
        first = await ctx.options(read_only=read_only).step(note, "first")
        return first + await ctx.step(note, "second")
    finally:
        await ctx.step(note, "cleanup")


@pytest.mark.parametrize("read_only", [False, True])
@in_loop
async def test_code_that_has_not_begun_neither_starts_a_step_nor_cleans_up(read_only):
    calls.clear()
    async with opened(two_steps) as world:
        run = await world.engine.options(delay="1h").start(two_steps, "a", read_only)

        await run.cancel()

        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()
        assert calls == []


@in_loop
async def test_a_step_behind_its_gate_never_starts_and_the_answer_waits_for_the_disk():
    calls.clear()
    disk = HeldLog()
    async with opened(two_steps, storage=disk) as world:
        starting = asyncio.ensure_future(world.engine.start(two_steps, "a"))
        await world.settle()
        run = world.engine.get(two_steps, "a")
        cancelling = asyncio.ensure_future(run.cancel())
        await world.settle()
        assert not cancelling.done()

        result = asyncio.ensure_future(run.result())
        while not result.done():
            if disk.held:
                disk.release()
            await world.settle()

        await asyncio.gather(starting, cancelling)
        assert isinstance(result.exception(), fusee.WorkflowCancelled)
        assert calls == ["cleanup"]


@in_loop
async def test_a_step_that_waits_for_room_does_not_start_before_the_delivery():
    proceed = asyncio.Event()

    async def occupy() -> None:
        await proceed.wait()

    @workflow
    async def flow(ctx: Context) -> None:
        await asyncio.gather(ctx.step(occupy), ctx.step(note, "queued"))

    calls.clear()
    async with opened(flow, async_steps=1) as world:
        await world.engine.start(flow, "a")
        await world.settle()
        hold(world.core, world.run_of("a"), Hold("blocked-loop", "", is_expected=True))

        await world.engine.get(flow, "a").cancel()
        proceed.set()
        await world.settle()

        assert calls == []


@in_loop
async def test_a_result_that_came_first_is_delivered_and_the_next_await_raises():
    proceed = asyncio.Event()

    async def book() -> str:
        await proceed.wait()
        return "booked"

    @workflow
    async def flow(ctx: Context) -> str:
        booking = await ctx.step(book)
        try:
            await ctx.step(note, "never")
        except asyncio.CancelledError:
            return f"released {booking}"
        return "missed"

    calls.clear()
    async with opened(flow) as world:
        run = await world.engine.start(flow, "a")
        await world.settle()
        await run.pause()
        proceed.set()
        await world.settle()

        await run.cancel()
        await run.resume()

        assert await run.result() == "released booked"
        info = await run.describe()
        assert (info.status, info.cancel_requested, calls) == ("completed", True, [])


@in_loop
async def test_cleanup_can_use_timeouts_task_groups_and_buffered_signals():
    @workflow
    async def flow(ctx: Context) -> list[str]:
        seen = []
        try:
            await ctx.sleep("1d")
        except asyncio.CancelledError:
            seen.append(await ctx.wait_for("early"))
            try:
                async with asyncio.timeout(5):
                    await ctx.sleep("1h")
            except TimeoutError:
                seen.append("timed out")
            async with asyncio.TaskGroup() as group:
                task = group.create_task(asyncio.sleep(1, "slept"))
            seen.append(task.result())
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(asyncio.wait_for(ctx.step(decline), 5))
                    await ctx.sleep("1h")
            except* ConnectionError:
                seen.append("failed")
            seen.append(await ctx.step(echo, "last"))
        return seen

    async with opened(flow) as world:
        run = await world.engine.start(flow, "a")
        await run.signal("early", "kept")

        await run.cancel()

        assert await world.finish(run.result()) == ["kept", "timed out", "slept", "failed", "last"]


@pytest.mark.parametrize(
    ("reaction", "outcome"),
    [("stops", "StepCancelled"), ("finishes", "charged"), ("raises", "ValueError")],
)
@in_loop
async def test_outcome_tells_how_a_cancelled_step_ended(reaction, outcome):
    async def charge() -> str:
        try:
            await hang()
        except asyncio.CancelledError:
            if reaction == "stops":
                raise
            if reaction == "raises":
                raise ValueError from None
        return "charged"

    @workflow
    async def flow(ctx: Context) -> str:
        payment = ctx.step(charge)
        try:
            return await payment
        except asyncio.CancelledError:
            try:
                return await payment.outcome()
            except (StepCancelled, ValueError) as error:
                return type(error).__name__

    async with opened(flow) as world:
        run = await world.engine.start(flow, "a")
        await world.settle()

        await run.cancel()

        assert await run.result() == outcome


@in_loop
async def test_a_thread_is_flagged_and_the_run_waits_for_it():
    began, may_end, flags = threading.Event(), threading.Event(), []

    def compute() -> str:
        began.set()
        may_end.wait(300)
        flags.append(fusee.current_step().cancelled)
        return "done"

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(compute)

    async with opened(flow) as world:
        run = await world.engine.start(flow, "a")
        await until(began.is_set)
        await run.cancel()
        await world.settle()
        world.advance(3600)
        await world.settle()
        assert (await run.describe()).finishing

        may_end.set()

        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()
        assert flags == [True]
        assert (await run.journal())[0].outcome == '"done"'


@pytest.mark.parametrize(
    ("on_cancel", "stop_requests", "waits"),
    [("wait", 1, True), ("try", 1, False), ("abandon", 0, False)],
)
@pytest.mark.parametrize("given_at", ["definition", "call"])
@in_loop
async def test_on_cancel_decides_whether_a_step_is_stopped_and_awaited(
    on_cancel, stop_requests, waits, given_at
):
    may_end, events = asyncio.Event(), []

    @fusee.step(on_cancel=on_cancel if given_at == "definition" else None)
    async def stubborn() -> None:
        while not may_end.is_set():
            try:
                await may_end.wait()
            except asyncio.CancelledError:
                events.append("asked to stop")
        events.append("ended")

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.options(on_cancel=on_cancel if given_at == "call" else None).step(stubborn)

    async with opened(flow) as world:
        run = await world.engine.start(flow, "a")
        await world.settle()

        await run.cancel()
        await world.settle()

        assert (await run.describe()).status == ("running" if waits else "cancelled")
        if waits:  # The replay after a pause must not interrupt the step's cleanup.
            await run.pause()
            await run.resume()
            await world.settle()
        may_end.set()
        await world.settle()
        assert events == ["asked to stop"] * stop_requests + ["ended"]
        assert (await run.describe()).status == "cancelled"


@in_loop
async def test_a_second_request_is_not_recorded_or_delivered():
    @workflow
    async def flow(ctx: Context) -> str:
        try:
            await ctx.sleep("1d")
        except asyncio.CancelledError:
            return await ctx.wait_for("go")
        return ""

    async with opened(flow) as world:
        run = await world.engine.start(flow, "a")

        await run.cancel("first")
        await run.cancel("second")
        await run.signal("go", "done")

        assert await run.result() == "done"
        assert [record.reason for record in world.records(Controlled)] == ["first"]


@in_loop
async def test_code_that_cancels_itself_fails():
    @workflow
    async def flow(ctx: Context) -> None:
        asyncio.current_task().cancel()
        await ctx.sleep("1h")

    async with opened(flow) as world:
        with pytest.raises(fusee.WorkflowFailed):
            await world.engine.run(flow, "a")


@pytest.mark.parametrize("verb", ["cancel", "terminate", "pause", "resume"])
@in_loop
async def test_bad_requests_are_refused_and_record_nothing(verb):
    async with opened(two_steps, waiting) as world:
        await world.engine.run(two_steps, "done")
        run = await world.engine.start(waiting, "open", "signal")
        await world.settle()
        before = len(world.log)

        with pytest.raises(fusee.WorkflowFinished, match="done/1 has already ended as completed"):
            await getattr(world.engine.get(two_steps, "done"), verb)()
        with pytest.raises(fusee.RunNotFound):
            await getattr(world.engine.get(two_steps, "nobody"), verb)()
        for reason, error in ((None, TypeError), ("x" * 1001, ValueError), ("\ud800", ValueError)):
            with pytest.raises(error, match="reason"):
                await getattr(run, verb)(reason)

        assert len(world.log) == before


def test_on_cancel_takes_only_its_three_values():
    with pytest.raises(ValueError, match="one of 'wait', 'try', 'abandon'"):
        fusee.step(on_cancel="later")


@in_loop
async def test_a_run_that_is_continuing_leaves_the_cancellation_to_the_next_run():
    @workflow
    async def flow(ctx: Context, is_first: bool) -> None:
        if not is_first:
            await ctx.sleep("1d")
        try:
            return ctx.continue_as_new(False)
        finally:
            await ctx.sleep("1m")

    async with opened(flow) as world:
        run = await world.engine.start(flow, "a", True)
        await world.settle()

        await run.cancel("why")

        with pytest.raises(fusee.WorkflowCancelled, match="a/1 was cancelled: why"):
            await world.finish(run.result())
        assert (await run.describe()).status == "continued"
        assert (await world.engine.get(flow, "a").describe()).status == "cancelled"


@in_loop
async def test_changed_code_that_calls_more_before_the_cancellation_is_held():
    @workflow(name="flow")
    async def old(ctx: Context) -> None:
        try:
            await ctx.sleep("1d")
        except asyncio.CancelledError:
            await asyncio.Event().wait()

    @workflow(name="flow")
    async def new(ctx: Context) -> None:
        await asyncio.gather(ctx.sleep("1d"), ctx.step(echo, "added"))

    async with opened(old) as world:
        await (await world.engine.start(old, "a")).cancel()
        await world.settle()
    async with opened(new, log=world.log) as again:
        await again.settle()

        assert "the journal recorded the run's cancellation here" in again.held("a").text
