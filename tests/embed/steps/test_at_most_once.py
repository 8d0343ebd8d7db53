"""An attempt of a step with `at_most_once` is never called twice."""

import asyncio
import os
import threading
import time
from collections import Counter
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, Retry, current_step, workflow
from fusee.testing import Faults, Simulator
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, until
from tests.support.trimmed_directories import killed
from tests.support.waiting import wait_until

calls = []


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


def begin(place):
    """Note a call in a file, so that a step process can do it too. Return its attempt."""
    with Path(place, "calls").open("a") as file:
        file.write(f"{current_step().attempt}\n")
    return current_step().attempt


def attempts_in(place):
    path = Path(place, "calls")
    return [int(line) for line in path.read_text().split()] if path.exists() else []


@fusee.step(at_most_once=True)
async def in_task(place: str) -> int:
    if begin(place) == 1:
        await asyncio.Event().wait()
    return current_step().attempt


@fusee.step(at_most_once=True)
def in_thread(place: str) -> int:
    if begin(place) == 1:
        wait_until(lambda: current_step().cancelled)
    return current_step().attempt


@fusee.step(at_most_once=True, process=True)
def in_process(place: str) -> int:
    return in_thread(place)


STEPS = {one.__name__: one for one in (in_task, in_thread, in_process)}


@workflow
async def send(ctx: Context, kind: str, place: str, retries: bool = False) -> int | str:
    try:
        retry = Retry(2, initial="1ms") if retries else None
        return await ctx.options(retry=retry).step(STEPS[kind], place)
    except fusee.StepInterrupted as error:
        return str(error)


@pytest.mark.parametrize("key", [None, os.urandom(32)], ids=["plain", "encrypted"])
@pytest.mark.parametrize(
    "kind", ["in_task", "in_thread", pytest.param("in_process", marks=pytest.mark.real)]
)
@in_loop
async def test_an_attempt_that_a_crash_interrupts_fails(tmp_path, kind, key):
    options = {"workflows": [send], "drain": 0, "key": key}
    async with Engine.open(tmp_path / "data", **options) as engine:
        await engine.start(send, "r", kind, str(tmp_path))
        await until(lambda: attempts_in(tmp_path), every_s=0.01)
        crashed = killed(tmp_path / "data", tmp_path / "crashed")

    async with Engine.open(crashed, **options) as engine:
        result = await engine.get(send, "r").result()

    assert f"attempt 1 of step '{kind}' was interrupted, and may or may not" in result
    assert attempts_in(tmp_path) == [1]


@pytest.mark.parametrize(
    "kind", ["in_task", "in_thread", pytest.param("in_process", marks=pytest.mark.real)]
)
@in_loop
async def test_the_retry_policy_decides_after_a_close(tmp_path, kind):
    async with Engine.open(tmp_path / "data", workflows=[send], drain=0) as engine:
        await engine.start(send, "r", kind, str(tmp_path), True)
        await until(lambda: attempts_in(tmp_path), every_s=0.01)

    async with Engine.open(tmp_path / "data", workflows=[send]) as engine:
        assert await engine.get(send, "r").result() == 2
    assert attempts_in(tmp_path) == [1, 2]


@in_loop
async def test_a_new_primary_does_not_call_the_attempt_again(tmp_path):
    group = Group()
    async with group.joined(send) as one, group.joined(send) as two:
        group.elect(one)
        await group.settle()
        run = await two.engine.start(send, "r", "in_task", str(tmp_path))
        await until(lambda: attempts_in(tmp_path))

        group.elect(two)

        assert "was interrupted" in await run.result()
    assert attempts_in(tmp_path) == [1]


ONE = fusee.Limit("one", 1)


async def quick_task() -> None:
    calls.append(current_step().key)
    await asyncio.sleep(0.002)


def quick_thread() -> None:
    calls.append(current_step().key)
    time.sleep(0.002)


@workflow
async def many(ctx: Context, bound: str) -> None:
    once = ctx.options(at_most_once=True, limit=ONE if bound == "limit" else None)
    function = quick_thread if bound == "sync_threads" else quick_task
    await asyncio.gather(*(once.step(function) for _ in range(60)))


@pytest.mark.parametrize("bound", ["limit", "async_steps", "sync_threads"])
@in_loop
async def test_orderly_restarts_fail_no_attempt_that_waits_or_ends_in_time(tmp_path, bound):
    options = {"workflows": [many], "drain": 300, **({} if bound == "limit" else {bound: 2})}
    for count in (1, 10, 20):
        async with Engine.open(tmp_path, **options) as engine:
            if count == 1:
                await engine.start(many, "r", bound)
            await until(lambda: len(calls) >= count)  # noqa: B023 - awaited at once

    async with Engine.open(tmp_path, **options) as engine:
        await engine.get(many, "r").result()
    assert list(Counter(calls).values()) == [1] * 60


@pytest.mark.parametrize("bound", ["async_steps", "sync_threads"])
@in_loop
async def test_a_crash_fails_only_the_attempts_that_had_room(tmp_path, bound):
    may_end = threading.Event()

    async def in_a_task() -> None:
        calls.append(current_step().key)
        await until(may_end.is_set, every_s=0.01)

    def in_a_thread() -> None:
        calls.append(current_step().key)
        may_end.wait()

    @workflow
    async def ten(ctx: Context) -> list[str]:
        once, function = ctx.options(at_most_once=True), in_a_task
        if bound == "sync_threads":
            function = in_a_thread
        steps = [once.step(function) for _ in range(10)]
        return [type(one).__name__ for one in await asyncio.gather(*steps, return_exceptions=True)]

    async with Engine.open(tmp_path / "data", workflows=[ten], **{bound: 2}) as engine:
        await engine.start(ten, "r")
        await until(lambda: len(calls) == 2, every_s=0.01)
        crashed = killed(tmp_path / "data", tmp_path / "crashed")
        engine.runtime.core.drain()
        may_end.set()

    async with Engine.open(crashed, workflows=[ten]) as engine:
        assert await engine.get(ten, "r").result() == ["StepInterrupted"] * 2 + ["NoneType"] * 8
    assert list(Counter(calls).values()) == [1] * 10


@in_loop
async def test_a_build_without_the_option_keeps_the_promise_of_an_attempt_that_has_begun(tmp_path):
    @workflow(name="send")
    async def relaxed(ctx: Context, kind: str, place: str) -> None:
        await ctx.options(at_most_once=False).step(in_task, place)

    async with Engine.open(tmp_path / "data", workflows=[send], drain=0) as engine:
        await engine.start(send, "r", "in_task", str(tmp_path))
        await until(lambda: attempts_in(tmp_path))

    async with Engine.open(tmp_path / "data", workflows=[relaxed]) as engine:
        with pytest.raises(fusee.WorkflowFailed, match="StepInterrupted"):
            await engine.get(relaxed, "r").result()


@in_loop
async def test_a_reset_calls_the_step_again(tmp_path):
    async with Engine.open(":memory:", workflows=[send], drain=0) as engine:
        run = await engine.start(send, "r", "in_task", str(tmp_path))
        await until(lambda: attempts_in(tmp_path))

        await run.reset(to=1, repeat_effects=True)

        await until(lambda: len(attempts_in(tmp_path)) > 1)
    assert attempts_in(tmp_path) == [1, 1]


@in_loop
async def test_a_step_that_is_cancelled_before_its_call_is_not_called():
    async def at_once():
        """End in the turn in which the other step records its begin."""

    @workflow
    async def impatient(ctx: Context) -> str:
        step = ctx.options(at_most_once=True).step(quick_task)
        await ctx.step(at_once)
        step.cancel()
        try:
            await step.outcome()
        except fusee.StepCancelled:
            return "cancelled"
        return "called"

    async with Engine.open(":memory:", workflows=[impatient]) as engine:
        assert await engine.run(impatient, "r") == "cancelled"
        assert not engine.runtime.runner.running
    assert calls == []


@in_loop
async def test_the_start_function_of_a_completion_runs_at_most_once(tmp_path):
    @fusee.step(at_most_once=True)
    async def ask(completion) -> None:
        calls.append(completion.token)
        await asyncio.Event().wait()

    @workflow
    async def approval(ctx: Context) -> bool:
        return await ctx.await_completion("approval", bool, ask)

    async with Engine.open(tmp_path, workflows=[approval], drain=0) as engine:
        await engine.start(approval, "r")
        await until(lambda: calls)

    async with Engine.open(tmp_path, workflows=[approval]) as engine:
        with pytest.raises(fusee.WorkflowFailed, match="StepInterrupted"):
            await engine.get(approval, "r").result()
    assert len(calls) == 1


def test_a_users_simulation_calls_no_attempt_twice():
    @fusee.step(at_most_once=True, retry=Retry(None, initial="1ms"))
    async def mail() -> int:
        calls.append((current_step().key, current_step().attempt))
        await asyncio.sleep(0.01)
        return current_step().attempt

    @workflow
    async def mails(ctx: Context) -> list[int]:
        return [await ctx.step(mail) for _ in range(20)]

    async def scenario(sim):
        return await sim.engine.run(mails, "r")

    attempts = Simulator([mails], seed=1, faults=Faults(crash=0.2)).run(scenario)

    assert max(attempts) > 1
    assert set(Counter(calls).values()) == {1}


def test_the_option_is_a_bool():
    with pytest.raises(TypeError, match="at_most_once='yes': give True or False"):
        fusee.step(at_most_once="yes")
