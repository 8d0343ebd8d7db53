"""A run that waits for an object of another run or loop is held, with its line and the remedy."""

import asyncio
import inspect
from contextlib import asynccontextmanager, suppress
from functools import partial
from types import SimpleNamespace

import anyio
import pytest

from fusee import Context, Engine, WorkflowFailed, workflow
from fusee.engine.residency.park import can_park
from fusee.loop.current_loop import RunningLoop
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

pytestmark = pytest.mark.stays("a run releases its locks when it leaves memory")
LOCKS = {
    "Lock": asyncio.Lock,
    "Semaphore": asyncio.Semaphore,
    "BoundedSemaphore": asyncio.BoundedSemaphore,
    "Condition": asyncio.Condition,
    "anyio.Lock": anyio.Lock,
    "anyio.Semaphore": partial(anyio.Semaphore, 1),
    "anyio.CapacityLimiter": partial(anyio.CapacityLimiter, 1),
    "anyio.Condition": anyio.Condition,
}
each_lock = pytest.mark.parametrize("make", LOCKS.values(), ids=LOCKS)


def of_a_module(make):
    with RunningLoop():
        return make()


async def one() -> int:
    return 1


@asynccontextmanager
async def holding(lock):
    async with lock:
        yield


LINE = f"test_shared_objects.py:{inspect.unwrap(holding).__code__.co_firstlineno + 2} in holding"


def taking(get_lock):
    @workflow
    async def flow(ctx: Context) -> int:
        async def work():
            async with holding(get_lock()):
                await ctx.wait_for("go")
                return await ctx.step(one)

        async with asyncio.timeout(3600), asyncio.TaskGroup() as group:
            task = group.create_task(work())
        return task.result()

    return flow


async def started(world, flow, name):
    run = await world.engine.start(flow, name)
    await until(run.describe, lambda info: info.code or info.held)
    return run


async def hold_text(run):
    info = await until(run.describe, lambda info: info.held or info.closed_at, every_s=0.001)
    assert info.held == "nondeterminism"
    return info.held_text


@each_lock
@in_loop
async def test_runs_that_wait_for_the_lock_of_another_are_held_until_the_code_is_corrected(make):
    lock = of_a_module(make)
    flow = taking(lambda: lock)
    async with opened(flow) as world:
        first, *others = [await started(world, flow, name) for name in "abc"]

        await first.signal("go")

        assert await first.result() == 1
        for run in others:
            assert LINE in await hold_text(run)
            assert "fusee.Limit" in await hold_text(run)
    async with opened(flow := taking(make), log=list(world.log)) as world:
        for name in "bc":
            await world.engine.get(flow, name).signal("go")
            assert await world.engine.get(flow, name).result() == 1


@each_lock
@in_loop
async def test_a_waiter_stays_in_memory_and_its_end_leaves_the_lock_usable(make):
    lock = of_a_module(make)
    flow = taking(lambda: lock)
    async with opened(flow) as world:
        first, waiter = [await started(world, flow, name) for name in "ab"]
        assert [can_park(world.run_of(name), world.clock.now_us) for name in "ab"] == [True, False]

        await waiter.terminate()
        await first.signal("go")

        assert await first.result() == 1
        later = await started(world, flow, "c")
        await later.signal("go")
        assert await later.result() == 1


@each_lock
@pytest.mark.parametrize("is_own", [True, False])
@in_loop
async def test_the_tasks_of_one_run_take_turns_at_any_lock(make, is_own):
    shared = of_a_module(make)

    @workflow
    async def flow(ctx: Context) -> list[int]:
        lock = make() if is_own else shared

        async def work():
            async with lock:
                return await ctx.wait_for("go")

        return await asyncio.gather(work(), work())

    async with opened(flow) as world:
        run = await started(world, flow, "a")
        assert can_park(world.run_of("a"), world.clock.now_us) == is_own

        for number in (1, 2):
            await run.signal("go", number)

        assert await run.result() == [1, 2]


@in_loop
async def test_a_replay_that_finds_a_lock_taken_names_the_wait():
    lock = asyncio.Lock()
    flow = taking(lambda: lock)
    async with opened(flow) as world:
        await started(world, flow, "a")

    async with lock, opened(flow, log=list(world.log)) as world:
        text = await hold_text(world.engine.get(flow, "a"))

    assert "but the code is waiting for an object of another run or event loop" in text
    assert LINE in text


def finish(future):
    future.set_result(None)


WAITS = {
    "Event": (asyncio.Event, asyncio.Event.wait, asyncio.Event.set),
    "anyio.Event": (anyio.Event, lambda event: event.wait(), lambda event: event.set()),
    "Queue": (asyncio.Queue, asyncio.Queue.get, lambda queue: queue.put_nowait(1)),
    "a thread": (
        asyncio.Queue,
        asyncio.Queue.get,
        lambda queue: asyncio.to_thread(queue.put_nowait, 1),
    ),
    "Future": (asyncio.Future, lambda future: future, finish),
    "Task": (
        lambda: asyncio.create_task(asyncio.Event().wait()),
        lambda task: task,
        asyncio.Task.cancel,
    ),
    "wait": (asyncio.Future, lambda future: asyncio.wait([future]), finish),
    "shield": (asyncio.Future, asyncio.shield, finish),
    "gather": (asyncio.Future, lambda future: asyncio.gather(one(), future), finish),
}


@pytest.mark.parametrize(("make", "wait", "end"), WAITS.values(), ids=WAITS)
@in_loop
async def test_a_run_that_waits_for_an_object_of_the_application_is_held(make, wait, end):
    shared = make()

    @workflow
    async def flow(ctx: Context) -> None:
        await wait(shared)

    async with opened(flow) as world:
        run = await started(world, flow, "a")

        if inspect.isawaitable(ending := end(shared)):
            await ending

        assert "test_shared_objects.py" in await hold_text(run)


@in_loop
async def test_code_may_catch_the_error_of_asyncio_and_that_of_a_step_fails_the_run():
    foreign = asyncio.Future()

    @workflow
    async def flow(ctx: Context) -> None:
        with suppress(RuntimeError):
            await foreign
        own = asyncio.get_running_loop().create_future()

        async def wait() -> None:
            await own

        await ctx.step(wait)

    async with opened(flow) as world:
        with pytest.raises(WorkflowFailed, match="attached to a different loop"):
            await world.engine.run(flow, "a")


def bound_event():
    event = asyncio.Event()
    event._get_loop()
    return event


REFUSED = {
    "Event": (bound_event, asyncio.Event.wait),
    "Future": (asyncio.Future, lambda future: future),
}


@pytest.mark.parametrize(("make", "wait"), REFUSED.values(), ids=REFUSED)
@pytest.mark.parametrize("is_gathered", [True, False])
@in_loop
async def test_a_refused_wait_that_ends_a_side_task_holds_the_run(make, wait, is_gathered):
    shared = make()

    @workflow
    async def flow(ctx: Context) -> None:
        async def side():
            await ctx.step(one)
            await wait(shared)

        task = asyncio.create_task(side())
        await (asyncio.gather(task, return_exceptions=True) if is_gathered else ctx.wait_for("go"))

    async with opened(flow) as world:
        text = await hold_text(await world.engine.start(flow, "a"))

    assert "belongs to another run or event loop" in text
    assert "test_shared_objects.py" in text


@in_loop
async def test_an_older_run_that_went_on_without_its_refused_task_replays(monkeypatch):
    shared = bound_event()

    @workflow
    async def flow(ctx: Context) -> int:
        await asyncio.gather(shared.wait(), return_exceptions=True)
        return await ctx.wait_for("go")

    with monkeypatch.context() as older_release:
        older_release.setattr("fusee.loop.refusals._watch_current_task", lambda: None)
        async with opened(flow, strict=False) as world:
            world.engine.runtime.backend.node.format_level = 5
            await started(world, flow, "a")

    async with opened(flow, log=list(world.log)) as world:
        await world.engine.get(flow, "a").signal("go", 7)
        assert await world.engine.get(flow, "a").result() == 7


@in_loop
async def test_a_refusal_that_the_task_catches_is_logged(caplog):
    shared = bound_event()

    @workflow
    async def flow(ctx: Context) -> int:
        with suppress(RuntimeError):
            await shared.wait()
        return await ctx.step(one)

    async with opened(flow, strict=False) as world:
        assert await world.engine.run(flow, "a") == 1

    assert "a/1 asyncio refused a wait for an object of another run" in caplog.text


def own_future():
    return asyncio.get_running_loop().create_future()


OWN = {name: WAITS[name] for name in ("Event", "anyio.Event", "Queue")} | {
    "Semaphore": (partial(asyncio.Semaphore, 0), lambda s: s.acquire(), asyncio.Semaphore.release),
    "Future": (own_future, lambda future: future, finish),
    "wait": (own_future, lambda future: asyncio.wait([future]), finish),
    "shield": (own_future, asyncio.shield, finish),
    "gather": (own_future, asyncio.gather, finish),
    "as_completed": (own_future, lambda future: next(asyncio.as_completed([future])), finish),
    "nested": (own_future, lambda future: asyncio.gather(asyncio.shield(future)), finish),
}


@pytest.mark.parametrize(("make", "wait", "end"), OWN.values(), ids=OWN)
@pytest.mark.parametrize("has_timeout", [True, False])
@in_loop
async def test_a_run_stays_in_memory_only_if_it_has_given_its_object_out(
    make, wait, end, has_timeout
):
    given = {}

    @workflow
    async def flow(ctx: Context) -> None:
        state = SimpleNamespace(own=make(), rows=[[n] for n in range(5_000)])
        if ctx.info.id == "gives":
            given["state"] = state

        @ctx.on_signal("go")
        def go(_: int) -> None:
            end(state.own)

        await (asyncio.wait_for(wait(state.own), 3600) if has_timeout else wait(state.own))

    async with opened(flow) as world:
        _, run = [await started(world, flow, name) for name in ("keeps", "gives")]
        assert can_park(world.run_of("keeps"), world.clock.now_us)
        assert not can_park(world.run_of("gives"), world.clock.now_us)

        end(given["state"].own)

        assert "woken by something" in await hold_text(run)


@in_loop
async def test_an_error_of_another_task_does_not_keep_a_run_in_memory():
    errors = []

    async def fail():
        try:
            raise ValueError("declined")
        except ValueError as error:
            errors.append(error)  # From Python 3.12 on, it keeps the frames of the whole turn.

    @workflow
    async def flow(ctx: Context) -> None:
        await asyncio.create_task(fail())
        event = asyncio.Event()
        ctx.on_signal("go")(lambda _: event.set())
        await event.wait()

    async with opened(flow) as world:
        await started(world, flow, "a")

        assert can_park(world.run_of("a"), world.clock.now_us)


@in_loop
async def test_an_error_that_quotes_the_refusal_in_a_step_fails_its_run():
    async def load() -> None:
        raise RuntimeError("Task got Future attached to a different loop")

    @workflow
    async def importing(ctx: Context) -> None:
        try:
            await ctx.step(load)
        except RuntimeError as error:
            raise RuntimeError(f"import failed: {error}") from error

    async with Engine.open(":memory:", workflows=[importing]) as engine:
        run = await engine.start(importing, "w")
        info = await until(run.describe, lambda info: info.held or info.closed_at)

    assert (info.status, bool(info.held)) == ("failed", False)
