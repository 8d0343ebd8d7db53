"""A deposed primary forwards no value that may be partial or rests on uncommitted records.

See LD-6.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from sim.harness.roles import RoleHarness
from sim.scenarios.engine.steps.finished_work_counts import GIVE_UP, Jobs

if TYPE_CHECKING:
    from fusee.sdk.current import StepContext
    from sim.harness.engine_group import InMemoryReplica


def partial_if_cancelled(step: StepContext) -> str:
    return "partial" if step.cancelled else "whole"


async def the_successor_decides(
    jobs: Jobs, two: InMemoryReplica, number: int, position: int = 1
) -> None:
    """The step has no outcome until the successor's own copy, call `number`, has ended."""
    jobs.expect_pending(position)
    (await jobs.call(number)).give("second")
    await jobs.ended(two)
    await jobs.expect_result(two, "second")


async def it_saw_the_deposition(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    jobs.elect(two)
    jobs.calls[0].end(partial_if_cancelled)
    await jobs.delivered(one)
    await the_successor_decides(jobs, two, 2)


async def it_saw_the_handover(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    one.member.roles.leave()
    one.engine.runtime.runner.cut_off()
    jobs.calls[0].end(partial_if_cancelled)
    await jobs.ended(one)
    await jobs.group.settle()
    jobs.elect(two)
    await jobs.delivered(one)
    await the_successor_decides(jobs, two, 2)


async def it_saw_an_undecided_cancellation(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    jobs.stop_commits()
    signalling = asyncio.ensure_future(one.engine.get(jobs.work, "run").signal(GIVE_UP, "now"))
    await jobs.until(lambda: jobs.calls[0].is_asked_to_stop)
    signalling.cancel()  # The signal is lost with the reign, and nobody sends it again.
    jobs.calls[0].end(partial_if_cancelled)
    await jobs.ended(one)
    jobs.elect(two)
    await jobs.delivered(one)
    await the_successor_decides(jobs, two, 2)


async def it_ends_after_its_timeout(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    jobs.elect(two)
    runner: Any = one.engine.runtime.runner
    runner._timeouts._timed_out(jobs.calls[0].step)  # Its hour has passed.
    jobs.calls[0].give("late")
    await jobs.delivered(one)
    await the_successor_decides(jobs, two, 2)


async def it_read_behind_undecided_records(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    jobs.stop_commits()
    jobs.calls[0].give("written")
    (await jobs.call(2)).give("read before the successor wrote")
    await jobs.ended(one)
    jobs.group.cut(one.slot, two.slot)
    jobs.elect(two)
    (await jobs.call(3)).give("written again")
    await jobs.call(4)
    jobs.group.mend()
    await jobs.delivered(one)
    await the_successor_decides(jobs, two, 4, position=2)


def play(play: RoleHarness) -> None:
    jobs = Jobs(play)
    jobs.scene(it_saw_the_deposition)
    jobs.scene(it_saw_the_handover)
    jobs.scene(it_saw_an_undecided_cancellation, "cancellable")
    jobs.scene(it_ends_after_its_timeout, "timed")
    jobs.scene(it_read_behind_undecided_records, "then-read")
