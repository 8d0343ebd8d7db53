"""Heartbeats of steps: silence fails an attempt, and details reach the next call."""

from __future__ import annotations

import asyncio
import threading
import time
from typing import Any

import pytest

import fusee
from fusee import Context, Engine, Retry, current_step
from fusee.engine.runs.run_state import records_of
from fusee.record.kinds import Heartbeat
from fusee.testing import Faults, Simulator
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, in_loop_ahead, let_pass, spin, until

AT_ONCE = Retry(2, initial=0)
seen: list[Any] = []


@pytest.fixture(autouse=True)
def _nothing_is_seen_yet():
    seen.clear()


def calling(function: Any, *args: Any, **options: Any) -> Any:
    """Return a workflow that calls one step, and returns its result or the text of its error."""

    @fusee.workflow(name="calling")
    async def flow(ctx: Context) -> Any:
        try:
            return await ctx.options(**options).step(function, *args)
        except Exception as error:
            return f"{type(error).__name__}: {error}"

    return flow


def simulated(flow: Any, **options: Any) -> tuple[Any, float, list[Heartbeat]]:
    """Return the result of a run, its duration in seconds, and its recorded heartbeats."""

    async def scenario(sim):
        began = sim.now()
        result = await (await sim.engine.start(flow, "a")).result()
        run = (await sim.world.serving()).engine.runtime.core.table.find("a")
        beats = [r for turn in records_of(run) for r in turn if isinstance(r, Heartbeat)]
        return result, (sim.now() - began).total_seconds(), beats

    return Simulator([flow], **options).run(scenario)


async def beat_then_hang(beats: int, every_s: float) -> None:
    for _ in range(beats):
        await asyncio.sleep(every_s)
        current_step().heartbeat()
    try:
        await asyncio.Event().wait()
    finally:
        seen.append("cancelled")


@pytest.mark.parametrize(("beats", "every_s"), [(0, 0), (10, 1), (10, 59)])
def test_an_attempt_fails_one_timeout_after_its_last_heartbeat(beats, every_s):
    result, took_s, recorded = simulated(calling(beat_then_hang, beats, every_s, heartbeat="1m"))

    assert result == "HeartbeatTimeout: step 'beat_then_hang' sent no heartbeat for 60 s"
    assert 60 <= took_s - beats * every_s <= 71
    assert seen == ["cancelled"]
    assert recorded == []


async def count_to(last: int, fails_at: int = -1) -> str:
    step = current_step()
    first = (step.details or {"done": 0})["done"]
    seen.append(first)
    for done in range(first + 1, last + 1):
        await asyncio.sleep(1)
        step.heartbeat({"done": done})
        step.heartbeat()
        if done == fails_at:
            raise ConnectionError
    return "counted"


@pytest.mark.parametrize("heartbeat", [None, "1h"])
def test_the_next_attempt_gets_the_very_last_details_also_after_parking(heartbeat):
    flow = calling(count_to, 30, 17, retry=Retry(2, initial="1d"), heartbeat=heartbeat)

    assert simulated(flow)[0] == "counted"
    assert seen == [0, 17]


@pytest.mark.parametrize(("heartbeat", "lost_max"), [(None, 11), ("30s", 16)])
def test_a_call_after_a_crash_resumes_from_recent_details(heartbeat, lost_max):
    flow = calling(count_to, 100, heartbeat=heartbeat)

    async def scenario(sim):
        run = await sim.engine.start(flow, "a")
        await sim.advance("60.5s")
        (pending,) = (await run.describe()).pending
        await sim.crash()
        await run.result()
        return pending

    pending = Simulator([flow], faults=Faults(evict=1)).run(scenario)

    first, resumed = seen
    assert first == 0
    assert 60 - lost_max <= resumed <= 60
    assert pending.details == f'{{"done":{resumed}}}'
    assert pending.heartbeat_at is not None


def test_the_records_of_a_long_attempt_grow_more_slowly_than_its_time():
    result, _, recorded = simulated(calling(count_to, 3000, heartbeat="3s"), events_max=10**6)

    assert result == "counted"
    assert 100 < len(recorded) < 500


@pytest.mark.parametrize(
    ("details", "error"),
    [(object(), "EncodeError"), ("x" * 20_000, "PayloadTooLarge")],
    ids=["object", "large"],
)
def test_details_that_cannot_be_recorded_raise_in_the_step(details, error):
    async def report() -> None:
        current_step().heartbeat(details)

    assert simulated(calling(report))[0].startswith(f"{error}: the details of a heartbeat")


@pytest.mark.parametrize("heartbeat", [0, "-1s", "often"])
def test_an_invalid_heartbeat_timeout_is_refused(heartbeat):
    with pytest.raises(ValueError, match=r"heartbeat|duration"):
        fusee.step(heartbeat=heartbeat)


@in_loop_ahead
async def test_a_pause_of_the_process_does_not_fail_an_attempt(loop):
    go_on = asyncio.Event()

    async def waits() -> str:
        seen.append("began")
        await go_on.wait()
        return "done"

    flow = calling(waits, heartbeat="1h")
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await until(lambda: bool(seen))

        let_pass(24 * 3600)
        await spin()
        go_on.set()

        assert await run.result() == "done"


async def let_checks_pass(is_over: Any) -> None:
    """Put the clock forward until something holds. A worker is killed 2 s after its timeout."""
    while not is_over():
        let_pass(600)
        await asyncio.sleep(0.001)


@in_loop_ahead
async def test_a_silent_thread_is_flagged_and_its_late_result_and_details_are_dropped(loop):
    retried = threading.Event()

    def slow() -> Any:
        step = current_step()
        if step.attempt == 2:
            seen.append(step.details)
            retried.set()
            return "second"
        step.heartbeat("early")
        seen.append("began")
        retried.wait()
        step.heartbeat("late")
        seen.append(step.cancelled)
        return "first"

    flow = calling(slow, heartbeat="1h", retry=AT_ONCE)
    async with Engine.open(":memory:", workflows=[flow]) as engine:
        run = await engine.start(flow, "a")
        await until(lambda: bool(seen))
        await let_checks_pass(
            lambda: any(a.is_lost for a in engine.runtime.runner.running) or retried.is_set()
        )

        assert await run.result() == "second"
        await until(lambda: len(seen) == 3)
        assert seen == ["began", "early", True]


@fusee.step(process=True, heartbeat="1h", retry=Retry(3, initial=0))
def in_worker() -> Any:
    step = current_step()
    if step.attempt == 1:
        for number in range(10_000):
            step.heartbeat(number)
        raise ConnectionError
    if step.attempt == 2:
        step.heartbeat()
        step.heartbeat([step.details, "then silence"])  # Too soon to be sent at once.
        time.sleep(600)
    return step.details


@pytest.mark.real
def test_a_worker_process_sends_details_and_is_killed_when_it_falls_silent():
    @in_loop_ahead
    async def check(loop):
        flow = calling(in_worker)
        async with Engine.open(":memory:", workflows=[flow]) as engine:
            run = await engine.start(flow, "a")
            runner = engine.runtime.runner
            await until(
                lambda: any(b"silence" in (one.sent_details or b"") for one in runner.running),
                every_s=0.01,
            )
            (silent,) = runner.running

            await let_checks_pass(lambda: silent.is_lost)

            assert await run.result() == [9_999, "then silence"]
            assert "HeartbeatTimeout" in (await run.journal())[0].errors[1]
            await let_checks_pass(lambda: not runner.running)

    check()


@in_loop
async def test_a_step_that_a_handover_cuts_off_resumes_from_its_last_details():
    async def long() -> Any:
        step = current_step()
        if step.details is None:
            step.heartbeat("half")
            seen.append("began")
            await asyncio.Event().wait()
        return step.details

    flow, group = calling(long), Group()
    async with group.joined(flow) as one, group.joined(flow) as two:
        group.elect(one)
        await group.settle()
        run = await two.engine.start(flow, "a")
        await until(lambda: bool(seen))

        one.on_asked(two.slot, 0, lambda cut_off: None)

        assert await run.result() == "half"
        assert group.primary is two
