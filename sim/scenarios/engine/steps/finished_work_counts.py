"""A step that finishes on a deposed primary keeps its outcome (LD-6)."""

from __future__ import annotations

import asyncio
import threading
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context, Retry, Signal, current_step
from sim.harness.roles import RoleHarness
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.sdk.current import StepContext
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

HANG_S = 120.0
"""Nothing here takes any time; this only ends a scene that hangs."""
GIVE_UP = Signal[str]("give-up")


class Call:
    """One call of a step function, which goes on until the scene ends it."""

    def __init__(self) -> None:
        self.step = current_step()
        self.has_ended = threading.Event()
        self.ending: Callable[[StepContext], str] = lambda step: "abandoned"

    def end(self, ending: Callable[[StepContext], str]) -> None:
        """Let the function return, or raise, what `ending` does."""
        self.ending = ending
        self.has_ended.set()

    def give(self, value: str) -> None:
        """Let the function return without a look at `cancelled`."""
        self.end(lambda step: value)

    def fail(self) -> None:
        """Let the function raise."""
        self.end(_refuse)

    @property
    def is_asked_to_stop(self) -> bool:
        """Look from outside: reading `cancelled` would count as the function's own look."""
        attempt: Any = self.step
        return attempt.is_stop_requested


def _refuse(step: StepContext) -> str:
    raise ConnectionError(f"attempt {step.attempt} was refused")


class Jobs:
    """Workflows of sync steps that a scene ends by hand, and what scenes do with them."""

    def __init__(self, play: RoleHarness) -> None:
        self.calls: list[Call] = []
        self._play = play
        play.app(self)

    def workflows(self, service: Service) -> list:
        @fusee.step(retry=Retry(2, initial="1h", jitter=0))
        def job() -> str:
            call = Call()
            self.calls.append(call)
            call.has_ended.wait(HANG_S)
            return call.ending(call.step)

        @fusee.workflow
        async def work(ctx: Context, kind: str) -> str:
            if kind == "then-read":
                await ctx.step(job)
                return await ctx.options(read_only=True).step(job)
            op = (ctx.options(timeout="1h") if kind == "timed" else ctx).step(job)
            if kind != "cancellable":
                return await op
            await asyncio.wait((op, ctx.wait_for(GIVE_UP)), return_when=asyncio.FIRST_COMPLETED)
            op.cancel()
            return await op.outcome()

        self.work = work
        return [work]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError

    def scene(
        self,
        scene: Callable[[Jobs, InMemoryReplica, InMemoryReplica], Awaitable[None]],
        kind: str = "",
    ) -> None:
        """Play a scene that begins when the first of two engines leads and runs the first call."""

        async def played(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
            self.calls, self.group = [], play.group
            self.group.elect(one)
            await self.group.settle()
            await one.engine.start(self.work, "run", kind)
            try:
                await self.call(1)
                async with asyncio.timeout(HANG_S):
                    await scene(self, one, two)
            finally:
                for call in self.calls:
                    call.has_ended.set()
            play.ledger.check(play.ledger.facts)
            play.expect(play.ledger.violations, [], scene.__name__)

        self._play.scene(played)

    async def until(self, holds: Callable[[], object]) -> None:
        """Let loop and threads go on until something holds."""
        while not holds():  # noqa: ASYNC110 - other threads bring it about
            await asyncio.sleep(0.001)

    async def call(self, number: int) -> Call:
        """Wait for a call, counted from 1 over both engines."""
        await self.until(lambda: len(self.calls) >= number)
        return self.calls[number - 1]

    def stop_commits(self) -> None:
        """What is appended from now on stays undecided."""
        self.group.pace = lambda: False

    async def ended(self, replica: InMemoryReplica) -> None:
        """Wait until no function of an engine runs, and its runs have had their turns."""
        runtime = replica.engine.runtime
        await self.until(lambda: not (runtime.runner.running or runtime.core.ready))

    def elect(self, replica: InMemoryReplica) -> None:
        """Let an engine lead. Nothing that was undecided survives."""
        self.group.pace = lambda: True
        self.group.elect(replica)

    async def delivered(self, replica: InMemoryReplica) -> None:
        """Wait until the primary has answered for all that an engine's functions brought."""
        await self.ended(replica)
        await self.until(lambda: not replica.member.forwarder.queued)
        await self.group.settle()

    def expect_pending(self, position: int = 1) -> None:
        """Fail if the step has an outcome."""
        completed = self._play.ledger.facts.completed.get(f"run/1/{position}")
        self._play.expect(completed, None, f"the outcome of step {position}")

    async def expect_result(self, replica: InMemoryReplica, wanted: str) -> None:
        """Fail unless the run ends with this value, without the end of any other function."""
        await self.group.settle()
        if "run/1" not in self._play.ledger.facts.closed:
            raise ScenarioFailed(f"the run has not ended, though a function returned {wanted!r}")
        self._play.expect(await replica.engine.get(self.work, "run").result(), wanted, "the result")

    def expect(self, found: object, wanted: object, what: str) -> None:
        """Fail for anything but what is wanted."""
        self._play.expect(found, wanted, what)


async def its_record_is_undecided(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    jobs.stop_commits()
    jobs.calls[0].give("first")
    await jobs.ended(one)
    jobs.elect(two)
    await jobs.delivered(one)
    await jobs.expect_result(two, "first")


async def it_waits_for_a_turn(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    run: Any = one.engine.runtime.core.table.find("run", 1)
    jobs.calls[0].give("first")
    while not run.inbox:  # noqa: ASYNC110 - the turn comes in the next iteration
        await asyncio.sleep(0)
    jobs.elect(two)
    await jobs.delivered(one)
    await jobs.expect_result(two, "first")


async def it_ends_after_the_deposition(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    jobs.elect(two)
    await jobs.call(2)
    jobs.calls[0].give("first")
    await jobs.delivered(one)
    await jobs.expect_result(two, "first")


async def the_copy_is_cancelled(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    jobs.elect(two)
    copy = await jobs.call(2)
    jobs.calls[0].give("first")
    await jobs.delivered(one)
    jobs.expect(copy.is_asked_to_stop, True, "the successor's copy is asked to stop")


async def the_same_engine_leads_again(
    jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica
) -> None:
    jobs.stop_commits()
    jobs.calls[0].give("first")
    await jobs.ended(one)
    jobs.elect(one)
    while not one.member.roles.takes_calls:  # noqa: ASYNC110 - the role comes in an iteration
        await asyncio.sleep(0)
    jobs.expect(bool(one.member.forwarder.queued), False, "its own outcome waits to be sent")
    await jobs.group.settle()
    jobs.expect(one.engine.runtime.runner.running, [], "functions that run")
    await jobs.expect_result(one, "first")
    jobs.expect(len(jobs.calls), 1, "calls")


async def a_failure_is_an_attempt(jobs: Jobs, one: InMemoryReplica, two: InMemoryReplica) -> None:
    jobs.elect(two)
    await jobs.call(2)
    jobs.calls[0].fail()
    await jobs.delivered(one)
    jobs.expect_pending()
    due_us = two.engine.runtime.core.timers.next_due_us()
    jobs.expect(due_us, jobs.group.now_us + 3_600_000_000, "when the retry is due")
    jobs.group.skip()
    retry = await jobs.call(3)
    jobs.expect(retry.step.attempt, 2, "the next attempt")


def play(play: RoleHarness) -> None:
    jobs = Jobs(play)
    jobs.scene(its_record_is_undecided)
    jobs.scene(it_waits_for_a_turn)
    jobs.scene(it_ends_after_the_deposition)
    jobs.scene(the_copy_is_cancelled, "then-read")
    jobs.scene(the_same_engine_leads_again)
    jobs.scene(a_failure_is_an_attempt)
