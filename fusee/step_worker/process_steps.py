"""Run a step worker's steps with `process=True`, and ask only for those that can begin (RP-30).

The owner starts an attempt's timeouts when a poll claims it. So the step processes start and are
set up first, and the polls ask for only as many attempts as there are ready processes. A waiting
poll does not reserve its process, because local steps and other step workers of the engine share
the processes. If one of those has taken it, the attempt is given back.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any

from msgspec.structs import replace

from fusee.api.step_documents import GIVEN_BACK
from fusee.step_worker.calling import outcome_with
from fusee.step_worker.serving import ANY_STEP
lazy from fusee.executor.process_pool import ProcessPool
lazy from fusee.sdk.step import StepSpec
lazy from fusee.step_worker.worker_job import WorkerJob
lazy from fusee.wire.calls import StepPoll, StepPollReply

END_AGAIN_S = 0.05
"""The pause before a waiting poll is ended again: it may have arrived after the last request."""


class ProcessSteps:
    """The steps of one step worker that run in step processes. Use it on that worker's loop."""

    def __init__(self, processes: ProcessPool, specs: Mapping[str, StepSpec], slots: int) -> None:
        self._processes = processes
        self._names = frozenset(specs)
        self._slots = slots
        self._running = 0
        self._asked = 0
        """How many attempts the unanswered polls may bring."""
        self._taken: set[WorkerJob] = set()
        """The attempts that have arrived, and have no process yet."""
        self._without = 0
        """How many unanswered polls ask only for the other steps."""
        self._may_have_room = asyncio.Event()
        processes.preload(spec.fn for spec in specs.values())
        processes.on_room.append(self._may_have_room.set)

    def _room(self) -> int:
        ready = self._processes.prepare(self._slots - self._running)
        return ready - self._asked - len(self._taken)

    def excludes(self, poll: StepPoll) -> bool:
        """Return whether none of the steps that a poll names could begin now."""
        return self._names.issuperset(poll.steps) and self._room() <= 0

    async def ask(
        self, poll: StepPoll, send: Callable[[StepPoll], Awaitable[StepPollReply]]
    ) -> StepPollReply:
        """Send a poll, for no more attempts of these steps than there are ready processes."""
        if not poll.slots:
            return await send(poll)
        asked, without = max(0, min(poll.slots, self._room())), 0
        if not asked and (others := [name for name in poll.steps if name not in self._names]):
            poll, without = replace(poll, steps=others), poll.report is None
        else:
            poll = replace(poll, slots=asked)
        self._asked += asked
        self._without += without
        try:
            return await send(poll)
        finally:
            self._asked -= asked
            self._without -= without
            self._may_have_room.set()

    async def follow(
        self, on_room: Callable[[], None], end_polls: Callable[[], Awaitable[None]]
    ) -> None:
        """Have the step worker poll again whenever a process has become ready."""
        while True:
            await self._may_have_room.wait()
            self._may_have_room.clear()
            on_room()
            if self._without and self._room() > 0:
                await end_polls()
                await asyncio.sleep(END_AGAIN_S)
                self._may_have_room.set()

    def take(self, job: WorkerJob) -> None:
        """Count an attempt that has arrived against the ready processes, until `release`."""
        if job.name in self._names or ANY_STEP in self._names:
            self._taken.add(job)

    def release(self, job: WorkerJob) -> None:
        """Note that an attempt begins or is given back."""
        self._taken.discard(job)

    async def run(self, job: WorkerJob, spec: StepSpec) -> bytes:
        """Call the function of an attempt in a ready process, and return its outcome."""
        processes, job.spec = self._processes, spec
        if not processes.prepare(1):
            return GIVEN_BACK
        job.interrupt = partial(processes.stop, job, kills=True)
        job.on_closing = partial(processes.announce_closing, job)
        ended = asyncio.Future[tuple[Any, BaseException | None]]()

        def on_done(value: Any, error: BaseException | None) -> None:
            self._running -= 1
            if not ended.done():
                ended.set_result((value, error))

        self._running += 1
        processes.submit(job, on_done)
        return outcome_with(job, spec, *await ended)
