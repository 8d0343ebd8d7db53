"""A primary accepts a forwarded outcome only for the current attempt of a pending step (LD-7)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from fusee.engine.commands import signal as signal_command
from fusee.engine.runs.lifecycle import reload
from fusee.engine.steps.outcome_transfer import accept, pending_attempts
from fusee.wire.calls import StepOutcome
from sim.harness.roles import RoleHarness
from sim.scenarios.engine.steps.finished_work_counts import Jobs

if TYPE_CHECKING:
    from sim.harness.engine_group import InMemoryReplica


def offer_for(replica: InMemoryReplica) -> StepOutcome:
    """Return an outcome that fits the first step as an engine knows it now."""
    run: Any = replica.engine.runtime.core.table.find("run", 1)
    return StepOutcome(pending_attempts(run, [1])[1], False, b'"offered"')


async def the_attempt_has_failed_meanwhile(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    jobs.elect(two)
    (await jobs.call(2)).fail()
    await jobs.ended(two)
    jobs.calls[0].give("of the first attempt")
    await jobs.delivered(one)
    jobs.expect_pending()


async def the_step_has_its_outcome(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    offer = offer_for(one)
    jobs.calls[0].give("own")
    await jobs.call(2)
    core = one.engine.runtime.core
    reload(core, core.table.open_runs()[0])  # Only the journal knows of it now.
    appended = one.appended
    accept(core, [offer])
    jobs.expect(one.appended, appended, "the last ticket")


async def an_outcome_waits_for_its_turn(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    offer, core = offer_for(one), one.engine.runtime.core
    run = core.table.open_runs()[0]
    jobs.calls[0].give("own")
    while not run.inbox:  # noqa: ASYNC110 - the turn comes in the next iteration
        await asyncio.sleep(0)
    accept(core, [offer])
    await jobs.expect_result(one, "own")


async def the_input_differs(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    offer = offer_for(one)
    accept(
        one.engine.runtime.core, [replace(offer, step=replace(offer.step, input_digest=bytes(16)))]
    )
    await jobs.group.settle()
    jobs.expect_pending()


async def it_comes_twice(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    offer, core = offer_for(one), one.engine.runtime.core
    reload(core, core.table.open_runs()[0])
    accept(core, [offer, offer])
    await jobs.expect_result(one, "offered")


async def the_own_copy_waits_at_the_gate(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    jobs.calls[0].fail()
    await jobs.ended(one)
    await jobs.group.settle()
    core = one.engine.runtime.core
    offer = offer_for(one)
    jobs.stop_commits()
    signal_command.signal(core, "run", 1, "unread", "id", b"")  # The retry waits for this record.
    jobs.group.skip()
    await jobs.until(lambda: len(core.gate))
    accept(core, [offer])
    core.gate.open(one.appended)  # The commit comes before the run's next turn.
    jobs.expect(one.engine.runtime.runner.running, [], "functions that run")
    jobs.elect(two)


def play(play: RoleHarness) -> None:
    jobs = Jobs(play)
    jobs.scene(the_attempt_has_failed_meanwhile)
    jobs.scene(the_step_has_its_outcome, "then-read")
    jobs.scene(an_outcome_waits_for_its_turn)
    jobs.scene(the_input_differs)
    jobs.scene(it_comes_twice)
    jobs.scene(the_own_copy_waits_at_the_gate)
