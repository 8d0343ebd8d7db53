"""What a deposed primary keeps of finished steps: the format level, the bounds, large values.

The conditions for sending and accepting an outcome are scenarios: `finished_work_counts`,
`partial_work_never_counts` and `forwarded_outcomes_count_once` in `sim/scenarios/`.
"""

from __future__ import annotations

import asyncio
import threading

import pytest

import fusee
from fusee import Context, Engine, Retry, current_step
from fusee.base.errors import RetriesExhausted
from fusee.base.limits import FORWARDED_BYTES_MAX, FORWARDED_OUTCOMES_MAX, MIB, PAYLOAD_BYTES_MAX
from fusee.engine.residency.stall_reports import StalledReign
from fusee.wire.calls import StepAttempt, StepOutcome
from sim.harness.engine_group import Group, InMemoryReplica
from sim.harness.roles import RoleHarness
from sim.scenarios.engine.steps.finished_work_counts import Jobs
from tests.support.aio import in_loop, until


def outcome(position: int, payload: bytes = b"") -> StepOutcome:
    return StepOutcome(StepAttempt("unknown", 1, position, 1, bytes(16)), False, payload)


def test_an_outcome_is_sent_again_when_the_successor_does_not_commit_it():
    async def scene(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
        jobs.elect(two)
        await jobs.call(2)
        jobs.stop_commits()
        jobs.calls[0].give("first")
        await jobs.until(lambda: two.undecided)
        two.undecided.clear()  # It dies, and takes what it has accepted with it.
        await two.engine.close()
        assert one.member.forwarder.queued == 1

        jobs.group.primary = None
        jobs.group.replicas.remove(two)
        jobs.elect(one)

        await jobs.expect_result(one, "first")

    Jobs(RoleHarness()).scene(scene)


@pytest.mark.parametrize(
    ("count", "size_bytes", "kept"),
    [
        (FORWARDED_OUTCOMES_MAX + 5, 0, FORWARDED_OUTCOMES_MAX),
        (70, MIB, FORWARDED_BYTES_MAX // MIB - 1),
    ],
)
@in_loop
async def test_the_queue_is_bounded_and_its_rest_is_delivered(count, size_bytes, kept, caplog):
    group, payload = Group(), bytes(size_bytes)
    async with group.joined() as one, group.joined() as two:
        forwarder = one.member.forwarder

        forwarder.deposed([outcome(n + 1, payload) for n in range(count)], [])

        assert forwarder.queued == kept
        assert caplog.text.count("the oldest are dropped") == 1
        group.elect(two)
        await until(lambda: not forwarder.queued)
        assert "did not reach the primary" not in caplog.text
        assert one.line.refused == two.line.refused == []


@in_loop
async def test_the_largest_values_arrive_as_they_were():
    calls: list[int] = []

    async def large() -> str:
        calls.append(1)
        await ends.wait()
        return "x" * (PAYLOAD_BYTES_MAX - 2)

    @fusee.workflow
    async def flow(ctx: Context) -> list[int]:
        first, second = ctx.step(large), ctx.step(large)
        return [len(await first), len(await second)]

    group, ends = Group(), asyncio.Event()
    async with group.joined(flow) as one, group.joined(flow) as two:
        group.elect(one)
        run = await one.engine.start(flow, "a")
        await until(lambda: len(calls) == 2)
        group.pace = lambda: False
        ends.set()
        await until(lambda: not one.engine.runtime.runner.running)
        ends = asyncio.Event()  # The successor's copies never end.
        group.pace = lambda: True

        group.elect(two)

        assert await run.result() == [PAYLOAD_BYTES_MAX - 2] * 2


@pytest.mark.parametrize(
    ("has_successor", "expected"), [(True, "charged"), (False, "ConnectionError('no route')")]
)
@in_loop
async def test_a_last_failure_counts_only_if_no_later_call_is_under_way(has_successor, expected):
    answers = [threading.Event(), threading.Event()]
    calls: list[int] = []

    @fusee.step(retry=Retry(1))
    def charge() -> str:
        number = len(calls)
        calls.append(number)
        answers[number].wait(120)
        if number == 0:
            raise ConnectionError("no route")
        return "charged"

    @fusee.workflow
    async def flow(ctx: Context) -> str:
        try:
            return await ctx.step(charge)
        except RetriesExhausted as error:
            return repr(error.last)

    group = Group()
    async with group.joined(flow) as one, group.joined(flow) as two:
        group.elect(one)
        run = await one.engine.start(flow, "a")
        await until(lambda: calls)
        if has_successor:
            group.elect(two)
            await until(lambda: len(calls) == 2)
        else:
            group.pace = lambda: False
        answers[0].set()
        await until(lambda: not one.engine.runtime.runner.running)
        if not has_successor:
            group.pace = lambda: True
            group.elect(one)
        await until(lambda: not one.member.forwarder.queued)
        answers[1].set()

        assert await run.result() == expected


@pytest.mark.parametrize("is_async", [False, True])
@in_loop
async def test_a_function_that_returns_early_because_of_a_close_runs_again(tmp_path, is_async):
    begun, may_end = threading.Event(), threading.Event()

    def in_thread() -> str:
        begun.set()
        while not may_end.wait(0.001):
            if current_step().cancelled:
                return "partial"
        return "whole"

    async def in_task() -> str:
        begun.set()
        try:
            await asyncio.sleep(0 if may_end.is_set() else 3600)
        except asyncio.CancelledError:
            return "partial"
        return "whole"

    @fusee.workflow
    async def flow(ctx: Context) -> str:
        return await (ctx.step(in_task) if is_async else ctx.step(in_thread))

    async with Engine.open(tmp_path, workflows=[flow], drain=0.2) as engine:
        await engine.start(flow, "a")
        await until(begun.is_set)
    may_end.set()

    async with Engine.open(tmp_path, workflows=[flow]) as engine:
        assert await engine.get(flow, "a").result() == "whole"


def test_a_stall_is_reported():
    async def scene(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
        jobs.elect(two)

        one.member.forwarder.deposed([], [], StalledReign(1, 0, 1, {}, [outcome(1).step]))

        assert one.member.forwarder.queued == 1

    Jobs(RoleHarness()).scene(scene)
