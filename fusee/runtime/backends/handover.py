"""Step down as primary on purpose: before the replica closes, or at an operator's request.

The engine starts no new work, lets running step functions finish or cuts them off, commits their
results, and then asks the node to hand over. All runs of the group wait meanwhile, so the grace
period is short. Calls wait too, and then go to the next primary. Before the end of an epoch the
engine does the same, but the node ends the reign. See HO-1 to HO-7 in docs/internals/runtime.md.
"""

import asyncio
from contextlib import suppress

from fusee.base.clock import FOREVER_NS, Clock
from fusee.base.errors import EngineStopped, NotPrimary
from fusee.executor.attempt import log_cut_off
from fusee.wire.admin_messages import InterruptedStep
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.commit_log import GroupCommitLog
lazy from fusee.engine.roles import Roles
lazy from fusee.executor.runner import StepRunner
lazy from fusee.node.quiescence import ReportInterrupted

UNWIND_S = 0.1
"""How long a function that was cut off may take to end, before it may run on the next primary."""
COMMIT_S = 0.2
"""How long the last results may take to commit. A step whose result is late may run again."""
BEGIN_S = 1.0
"""How long a closing replica waits for the next view to begin, so that it can still vote."""


class Handover:
    """Carries out the handovers of one engine. Use it on the application's loop."""

    def __init__(
        self,
        local: LocalDispatcher,
        roles: Roles,
        log: GroupCommitLog,
        runner: StepRunner,
        loop: asyncio.AbstractEventLoop,
        clock: Clock,
    ) -> None:
        self._local = local
        self._roles = roles
        self._log = log
        self._runner = runner
        self._loop = loop
        self._clock = clock
        self._task: asyncio.Task[tuple[InterruptedStep, ...]] | None = None
        self._until_s = 0.0
        """The loop time at which the grace period ends."""
        self._grace: asyncio.Timeout | None = None
        """The timeout of the grace period, while that lasts."""
        self._begun = loop.create_future()
        self._hands_over = False
        """False while the engine only quiesces for the end of an epoch."""
        self._slot: int | None = None
        """The successor that the first request for this handover has named."""

    def request_handover(self, slot: int | None, grace_s: float, answer: ReportInterrupted) -> None:
        """Hand over to the replica in `slot`, or to the most up-to-date one if that is None.

        `answer` is called afterwards with the step functions that were cut off.
        """
        if not self._roles.leads:
            answer(())
            return
        _report(self._begin_handover(slot, grace_s), answer)

    def quiesce(self, reign: int, grace_s: float, answer: ReportInterrupted) -> None:
        """Let the running functions finish, because the node is about to end `reign` (HO-6).

        `answer` is called afterwards with the step functions that were cut off.
        """
        # A late request must not stop a later reign, which the node would never end.
        if self._roles.leads and self._log.reign == reign:
            _report(self._begin(grace_s), answer)
        else:
            answer(())

    async def leave(self, grace_s: float) -> None:
        """Hand over to the most up-to-date replica before this one closes, in a bounded time.

        Does nothing without a quorum or in a group of one, where no other replica could take over.
        """
        if not (self._roles.leads and self._has_others()):
            return
        task = self._begin_handover(None, grace_s)
        await asyncio.wait((task,))
        if not task.cancelled():
            task.result()
            await asyncio.wait((self._begun,), timeout=BEGIN_S)

    def _has_others(self) -> bool:
        return self._clock.monotonic_ns() < self._log.may_act_until_ns < FOREVER_NS

    def stop(self) -> None:
        """Cancel the handover that is in progress."""
        if self._task is not None:
            self._task.cancel()

    def _begin_handover(
        self, slot: int | None, grace_s: float
    ) -> asyncio.Task[tuple[InterruptedStep, ...]]:
        task = self._begin(grace_s)
        if not self._hands_over:
            self._hands_over, self._slot = True, slot
        return task

    def _begin(self, grace_s: float) -> asyncio.Task[tuple[InterruptedStep, ...]]:
        """Begin the grace period, or join the one that is in progress in this reign.

        If several are requested, the shortest grace period applies: it may be that of a process
        that has to exit.
        """
        until_s = self._loop.time() + grace_s
        if self._task is None or self._task.done() or not self._roles.is_leaving:
            self.stop()  # The handover of an earlier reign may still be waiting (HO-5).
            self._begun = self._loop.create_future()
            self._until_s, self._grace, self._hands_over = until_s, None, False
            self._roles.leave()
            self._runner.announce_closing()
            self._task = self._loop.create_task(self._finish_steps(grace_s))
        elif until_s < self._until_s:
            self._until_s = until_s
            if self._grace is not None:
                self._grace.reschedule(until_s)
        return self._task

    async def _finish_steps(self, grace_s: float) -> tuple[InterruptedStep, ...]:
        roles, log = self._roles, self._log
        with suppress(TimeoutError):
            async with asyncio.timeout_at(self._until_s) as self._grace:
                await self._runner.idle(grace_s)
        self._grace = None
        cut_off = await self._cut_off() if roles.is_leaving else ()
        if roles.is_leaving:
            with suppress(NotPrimary, EngineStopped, TimeoutError):
                async with asyncio.timeout(COMMIT_S):
                    await self._local.committed(log.appended)
        if roles.is_leaving and self._hands_over:  # It may have been deposed in the meantime.
            log.hand_over(self._slot, self._next_has_begun)
        return cut_off

    async def _cut_off(self) -> tuple[InterruptedStep, ...]:
        """Ask the running functions to stop, and log them: they run again on the next primary."""
        how = (
            "handing over the lead; it runs again on the next primary"
            if self._hands_over
            else "a change of the group's members or format level; it runs again afterwards"
        )
        running = log_cut_off(self._runner.running, how)
        if running:
            self._runner.cut_off()
            await self._runner.idle(UNWIND_S)
        return tuple(
            InterruptedStep(attempt.task.run_key, attempt.task.name) for attempt in running
        )

    def _next_has_begun(self) -> None:
        if not self._begun.done():
            self._begun.set_result(None)


def _report(task: asyncio.Task[tuple[InterruptedStep, ...]], answer: ReportInterrupted) -> None:
    task.add_done_callback(lambda _: answer(() if task.cancelled() else task.result()))
