"""A run stays open for the cleanup in all its tasks, and logs the work that its end cuts off."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

import pytest

import fusee
from fusee import Context, Update, UpdateFailed, workflow
from fusee.record.kinds import Parked
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

CANCELS_BACKGROUND = pytest.mark.since_level(5, "a cancelled run cancels its background tasks")
SPARES_HANDLERS = pytest.mark.since_level(5, "a cancel request alone stops no update handler")
DELAYS = {"flight": "1s", "hotel": "5s"}
ALL_UNDONE = ["refund flight", "refund hotel", "release flight", "release hotel"]


async def perform(what: str) -> str:
    return what


async def undo(ctx: Context, what: str) -> None:
    await ctx.step(f"refund {what}", perform, what)
    await ctx.sleep(DELAYS[what])
    await ctx.step(f"release {what}", perform, what)


async def branch(ctx: Context, what: str, error: type[Exception] | None = None) -> None:
    try:
        await ctx.wait_for("confirmed")
    except asyncio.CancelledError:
        await undo(ctx, what)
        if error is not None:
            raise error from None
        raise


def branches(ctx: Context) -> list:
    return [branch(ctx, what) for what in DELAYS]


async def caught(ctx: Context) -> None:
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.gather(*branches(ctx))


async def slow_undo(ctx: Context) -> None:
    await ctx.sleep("20s")
    await asyncio.gather(*(undo(ctx, what) for what in DELAYS))


async def in_group(ctx: Context) -> None:
    async with asyncio.TaskGroup() as group:
        for each in branches(ctx):
            group.create_task(each)


async def behind_worker(ctx: Context) -> None:
    jobs: asyncio.Queue[str] = asyncio.Queue()

    async def work() -> None:
        while True:
            await undo(ctx, await jobs.get())
            jobs.task_done()

    async def enqueue() -> None:
        try:
            await ctx.wait_for("confirmed")
        finally:
            for what in DELAYS:
                jobs.put_nowait(what)
            await jobs.join()

    asyncio.get_running_loop().create_task(work())
    await asyncio.gather(ctx.sleep("9d"), enqueue())


async def in_generator(ctx: Context) -> None:
    async def pages():
        try:
            yield
        finally:
            await undo(ctx, "hotel")

    async def read() -> None:
        async for _ in pages():
            await branch(ctx, "flight")

    await asyncio.gather(ctx.sleep("9d"), read())


def in_background(form: Callable[[Context], Awaitable[object]]):
    async def main(ctx: Context) -> None:
        async def task() -> None:
            await form(ctx)

        await asyncio.wait([asyncio.create_task(task())])

    return main


FORMS: dict[str, Callable[[Context], Awaitable[object]]] = {
    "gather": lambda ctx: asyncio.gather(*branches(ctx)),
    "gather beside a sleep": lambda ctx: asyncio.gather(ctx.sleep("9d"), *branches(ctx)),
    "first branch raises": lambda ctx: asyncio.gather(
        branch(ctx, "flight", KeyError), branch(ctx, "hotel")
    ),
    "caught": caught,
    "shield": lambda ctx: asyncio.shield(slow_undo(ctx)),
    "shielded gather": lambda ctx: asyncio.shield(asyncio.gather(slow_undo(ctx))),
    "needs a background task": behind_worker,
    "background wait": lambda ctx: asyncio.wait(list(map(asyncio.create_task, branches(ctx)))),
    "background group": in_background(in_group),
    "background shield": in_background(lambda ctx: asyncio.shield(slow_undo(ctx))),
    "generator": in_generator,
    "own timeout": lambda ctx: asyncio.wait_for(asyncio.gather(*branches(ctx)), 60),
}
STATUSES = {"first branch raises": "failed", "caught": "completed"}


@workflow
async def trip(ctx: Context, form: str) -> None:
    await FORMS[form](ctx)


async def end_of(world, run) -> tuple[str, list[str]]:
    """Wait for the end of a run. Return its status, and the steps that have returned."""
    with contextlib.suppress(fusee.WorkflowError):
        await world.finish(run.result())
    steps = [entry for entry in await run.journal() if entry.kind == "step"]
    done = [step.name for step in steps if step.outcome in ('"flight"', '"hotel"')]
    return (await run.describe()).status, sorted(done)


@pytest.mark.parametrize(
    "form",
    [
        pytest.param(form, marks=CANCELS_BACKGROUND if form.startswith(("back", "gen")) else ())
        for form in FORMS
        if form != "own timeout"
    ],
)
@in_loop
async def test_a_cancelled_run_ends_after_all_its_cleanup_also_after_any_crash(form):
    expected = STATUSES.get(form, "cancelled"), ALL_UNDONE
    async with opened(trip) as world:
        run = await world.engine.start(trip, "t", form)
        await world.settle()

        await run.cancel("why")

        assert await end_of(world, run) == expected
        log = world.log
    requested = next(i for i, ticket in enumerate(log) if b"why" in ticket[0])
    for count in range(requested + 1, len(log)):
        async with opened(trip, log=log[:count]) as again:
            assert await end_of(again, again.engine.get(trip, "t")) == expected


@in_loop
async def test_a_run_that_fails_ends_the_cleanup_that_has_begun():
    async with opened(trip) as world:
        run = await world.engine.start(trip, "t", "own timeout")

        assert await end_of(world, run) == ("failed", ALL_UNDONE)


@pytest.mark.parametrize(("grace", "done"), [("6s", ALL_UNDONE), ("3s", ALL_UNDONE[:3])])
@in_loop
async def test_a_run_that_times_out_cleans_up_until_its_grace_period_ends(grace, done, caplog):
    async with opened(trip) as world:
        limited = world.engine.options(timeout="1m", timeout_grace=grace)
        run = await limited.start(trip, "t", "gather")

        assert await end_of(world, run) == ("timed_out", done)

    assert ("end of its grace period" in caplog.text) == (done != ALL_UNDONE)


@pytest.mark.stays("when a run is parked")
@in_loop
async def test_a_run_is_parked_and_loaded_again_during_its_cleanup():
    async with opened(trip) as world:
        run = await world.engine.start(trip, "t", "shield")
        await world.settle()
        await run.cancel()
        await world.settle()
        assert "in slow_undo" in (await run.describe()).code

        for _ in range(2):
            world.scheduler.parking.begin_pass()
            world.scheduler.parking.scan(10)

        assert world.run_of("t").program is None
        assert await end_of(world, run) == ("cancelled", ALL_UNDONE)
        assert world.records(Parked)


@in_loop
async def test_a_shielded_step_runs_to_its_end_although_nothing_awaits_it():
    may_return = asyncio.Event()

    async def refund() -> str:
        await may_return.wait()
        return "hotel"

    @workflow
    async def shielding(ctx: Context) -> None:
        await asyncio.shield(ctx.step("refund", refund))

    async with opened(shielding) as world:
        run = await world.engine.start(shielding, "s")
        await world.settle()

        await run.cancel()
        await world.settle()
        may_return.set()

        assert await end_of(world, run) == ("cancelled", ["refund"])


@workflow
async def with_tasks(ctx: Context, form: str) -> None:
    async def poll() -> None:
        while True:
            await ctx.sleep("1h")

    async def ignore_cancellation() -> None:
        while True:
            with contextlib.suppress(asyncio.CancelledError):
                await ctx.sleep("1h")

    def restart(_: object) -> None:
        asyncio.create_task(poll()).add_done_callback(restart)

    task = asyncio.create_task(ignore_cancellation() if form == "deaf" else poll(), name="poller")
    if form == "restarting":
        task.add_done_callback(restart)
    if form == "once shielded":
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(asyncio.shield(task), 1)
    how = await ctx.wait_for("end")
    if form in ("tidy", "deaf"):
        task.cancel()
    if how == "raise":
        raise KeyError(how)
    return ctx.continue_as_new("tidy") if how == "continue" else None


@pytest.mark.parametrize("form", ["plain", "restarting", "once shielded"])
@in_loop
async def test_a_background_task_does_not_keep_a_cancelled_run_open(form, caplog):
    async with opened(with_tasks) as world:
        run = await world.engine.start(with_tasks, "a", form)
        await world.settle()
        world.advance(2)
        await world.settle()

        await run.cancel()
        await world.settle()

        assert (await run.describe()).status == "cancelled"
    assert caplog.text.count("poller at ") == 1


@pytest.mark.parametrize(
    ("form", "how", "lines"),
    [
        ("plain", "raise", 1),
        ("plain", "terminate", 1),
        ("tidy", "return", 0),
        ("tidy", "raise", 0),
    ],
)
@in_loop
async def test_every_end_that_cuts_off_a_task_names_it(form, how, lines, caplog):
    async with opened(with_tasks) as world:
        run = await world.engine.start(with_tasks, "a", form)
        await world.settle()

        await (run.terminate() if how == "terminate" else run.signal("end", how))
        await world.settle()

        assert (await run.describe()).status != "running" or how == "continue"
    assert caplog.text.count("unfinished tasks are cut off: poller at ") == lines
    assert caplog.text.count("[cancelled-tasks]") == lines * (how in ("raise", "cancel"))


work = Update[None, str]("work")


@workflow
async def serving(ctx: Context, how: str) -> str:
    @ctx.on_update(work)
    async def _work() -> str:
        try:
            await ctx.sleep("1h")
        except asyncio.CancelledError:
            await undo(ctx, "flight")
            raise
        return "worked"

    try:
        await (ctx.condition(lambda: ctx.running_updates) if how == "return" else ctx.sleep("9d"))
    except asyncio.CancelledError:
        if how == "catch":
            return "caught"
        await ctx.sleep("2h" if how == "slow cleanup" else "1s")
        raise
    return "returned"


@SPARES_HANDLERS
@pytest.mark.parametrize(
    ("how", "status"),
    [("catch", "completed"), ("return", "completed"), ("slow cleanup", "cancelled")],
)
@in_loop
async def test_a_cancel_request_alone_stops_no_update_handler(how, status):
    async with opened(serving) as world:
        run = await world.engine.start(serving, "a", how)
        call = asyncio.create_task(run.update(work))
        await world.settle()

        await run.cancel()

        assert await world.finish(call) == "worked"
        assert await end_of(world, run) == (status, [])


@pytest.mark.parametrize(("how", "status"), [("raise", "timed_out"), ("return", "completed")])
@in_loop
async def test_a_time_limit_lets_update_handlers_clean_up(how, status):
    async with opened(serving) as world:
        run = await world.engine.options(timeout="1m").start(serving, "a", how)

        with pytest.raises(UpdateFailed, match="WorkflowTimedOut"):
            await world.finish(run.update(work))

        assert await end_of(world, run) == (status, ["refund flight", "release flight"])
