"""A step worker takes the attempts of pools, runs their functions, and reports on them.

    task               what it sends
    one                polls for the free slots
    one                polls that name the running attempts, and so renew their leases
    one for an attempt its outcome, whose answer may bring the slot's next attempt
    as needed          the heartbeats and the writes of an attempt

All tasks run on one loop. A subclass carries the requests: `ServedWorker` within an engine, and
`HttpWorker` to the HTTP API. docs/internals/remote-steps.md has the rules.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from contextvars import Context
from functools import partial
from typing import Any, ClassVar

from fusee.api.step_documents import GIVEN_BACK, Kind, StepCall
from fusee.base.errors import EncodeError, PayloadError, StepCancelled
from fusee.base.limits import STEP_SLOTS_MAX
from fusee.base.logging import logger
from fusee.io.host.wakeup import wake_loop
from fusee.step_worker.functions import Functions, Interrupted
from fusee.step_worker.items import ItemSender
from fusee.step_worker.job import outcome_of, unrecorded, with_items
from fusee.step_worker.renewer import Renewer
from fusee.step_worker.worker_job import WorkerJob
from fusee.wire.calls import StepPoll, StepPollReply, StepReport
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.step_worker.renewer_process import Route

LOGGER = logger("fusee.work")
RETRY_S = 0.25
"""The pause after a request that has failed, and between two looks at a state that has no event."""


class StepWorker(ABC):
    """Runs at most `slots` attempts at a time, from `start` until `close`. Use it on its loop."""

    uses_http: ClassVar[bool]
    unwind_s: ClassVar[float]
    """How long `drain` waits for functions that it has cut off, and then for the broker."""

    def __init__(
        self,
        name: str,
        slots: int,
        loop: asyncio.AbstractEventLoop,
        functions: Functions,
        cipher: Cipher | None,
        on_failure: Callable[[BaseException], None],
        routes: Sequence[Route],
    ) -> None:
        """`on_failure` gets the error of a task, after which the worker cannot go on.

        With `routes`, a renewer keeps the leases while a function keeps the interpreter lock.
        """
        self._name = name
        self._loop = loop
        self._wake = wake_loop(loop)
        self._functions = functions
        self._processes = functions.processes
        self._renewer = Renewer(name, routes) if routes else None
        self._lease_s = 0.0
        self._cipher = cipher
        self._on_failure = on_failure
        self._free = slots
        """The slots without an attempt, for which no poll asks."""
        self._spares = slots
        """How many more outcomes may wait for their answers without a slot."""
        self._jobs: dict[str, WorkerJob] = {}
        self._beating: set[WorkerJob] = set()
        self._has_room, self._has_jobs, self._has_fewer_jobs = (asyncio.Event() for _ in range(3))
        functions.on_room = self._has_room.set
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._poller: asyncio.Task[None]
        self._is_closing = self._is_closed = False
        self._context = Context()

    def start(self) -> None:
        """Begin to poll."""
        self._poller = self._spawn(self._poll())
        self._spawn(self._renew())
        if self._processes is not None:
            self._spawn(self._processes.follow(self._has_room.set, self._end_polls))

    # ------------------------------------------------------------ what a transport decides

    @abstractmethod
    async def _send(self, poll: StepPoll) -> StepPollReply:
        """Repeat a request until it has an answer. Raises `EncodeError` if its body is refused."""

    @abstractmethod
    def _asking(
        self, slots: int, running: list[str] | None = None, report: StepReport | None = None
    ) -> StepPoll:
        """Return a poll for at most so many attempts."""

    @abstractmethod
    def _run(self, job: WorkerJob) -> Awaitable[bytes]:
        """Call the function of an attempt, and return its outcome. Raises `Interrupted`."""

    @abstractmethod
    def _stop(self, job: WorkerJob, *, is_harmless: bool = False) -> None:
        """Ask a function to stop, and watch whether it does. A request may be repeated."""

    @abstractmethod
    def _on_unreadable(self, error: PayloadError) -> None:
        """Stop taking attempts, because one cannot be decrypted."""

    def _is_serving(self) -> bool:
        return not self._is_closing

    def _is_pausing(self) -> bool:
        """Return whether the poll waits for `_has_room`, although slots are free."""
        return self._functions.is_delaying

    def _needs_decisions(self) -> bool:
        """Return whether a closing worker must wait for the decisions on its outcomes."""
        return True

    def _live_jobs(self) -> list[WorkerJob]:
        """Return the attempts for which `drain` waits."""
        return list(self._jobs.values())

    # ------------------------------------------------------------ closing

    async def drain(self, drain_s: float) -> None:
        """Take no more attempts, and let the running ones end. Give back those that do not."""
        until_s = self._loop.time() + drain_s
        self._is_closing = True
        self._has_room.set()
        for job in list(self._jobs.values()):
            job.announce_closing()
        self._spawn(self._end_poller())
        await asyncio.wait((self._poller,), timeout=self.unwind_s)  # Its answer may have attempts.
        self._spawn(self._end_finishes())
        if await self._wait_idle(until_s - self._loop.time()):
            return
        for job in self._live_jobs():
            how = "has no answer to its outcome" if job.has_ended else "was cut off by closing"
            LOGGER.diagnose("step-cut-off", "step %s %s; it may run again", job.key, how)
            job.request_stop("shutdown")
        if not await self._wait_idle(min(self.unwind_s, drain_s / 4)):
            running = [job for job in self._live_jobs() if not job.has_ended]
            if giving := [self._spawn(self._give_back(job)) for job in running]:
                await asyncio.wait(giving, timeout=self.unwind_s)

    async def _wait_idle(self, timeout_s: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, timeout_s)):
                while self._live_jobs():
                    self._has_fewer_jobs.clear()
                    await self._has_fewer_jobs.wait()
        return not self._live_jobs()

    async def _give_back(self, job: WorkerJob) -> None:
        """Have an attempt offered again at once, and not after a lease period."""
        job.saw_stop = True
        stopped = StepCancelled(f"step {job.key} was cut off: its step worker closed")
        await self._report(job, "outcome", outcome_of(job, error=stopped))

    def close(self) -> None:
        """Send nothing more, and ask the remaining functions to stop. Idempotent."""
        if self._is_closed:
            return
        self._is_closing = self._is_closed = True
        for job in list(self._jobs.values()):
            job.request_stop("shutdown")
            job.items.buffer.discard()  # A thread may be waiting for room.
        for task in list(self._tasks):
            task.cancel()
        self._functions.close()
        if self._renewer is not None:
            self._renewer.close()

    # ------------------------------------------------------------ requests

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(work, name="fusee-serve", context=self._context)
        self._tasks[task] = None
        task.add_done_callback(self._on_task_end)
        if self._is_closed:
            task.cancel()
        return task

    def _on_task_end(self, task: asyncio.Task[None]) -> None:
        del self._tasks[task]
        if not task.cancelled() and (error := task.exception()) is not None:
            self._on_failure(error)

    async def _ask(self, poll: StepPoll) -> StepPollReply:
        """Send a request, and stop the attempts that its answer names."""
        processes = self._processes
        reply = await (self._send(poll) if processes is None else processes.ask(poll, self._send))
        self._lease_s = reply.lease_s
        for token in reply.stop:
            if (job := self._jobs.get(token)) is not None:
                job.is_over |= token in reply.ended
                self._stop(job, is_harmless=token in reply.harmless)
        return reply

    async def _end_polls(self) -> None:
        await self._ask(StepPoll(self._name, is_closing=True))

    async def _end_poller(self) -> None:
        await self._end_polls()
        while not (await asyncio.wait((self._poller,), timeout=RETRY_S / 5))[0]:
            await self._end_polls()  # Its poll may have arrived after the last request.

    async def _end_finishes(self) -> None:
        """Have a broker elsewhere say soon which outcomes it only keeps for a later owner."""
        while self._jobs:
            if not self._needs_decisions() and any(job.has_ended for job in self._jobs.values()):
                await self._end_polls()
            await asyncio.sleep(RETRY_S)

    async def _poll(self) -> None:
        while not self._is_closing:
            if not self._free or self._is_pausing():
                self._has_room.clear()
                await self._has_room.wait()
                continue
            poll = self._asking(min(self._free, STEP_SLOTS_MAX))
            if not poll.slots:
                await asyncio.sleep(RETRY_S)
                continue
            if self._processes is not None and self._processes.excludes(poll):
                self._has_room.clear()
                await self._has_room.wait()
                continue
            self._free -= poll.slots
            calls = (await self._ask(poll)).calls
            self._free += poll.slots - len(calls)
            for token, document in calls:
                self._spawn(self._fill_slot(self._take(token, document)))

    async def _renew(self) -> None:
        while True:
            await self._has_jobs.wait()
            await self._ask(self._asking(0, list(self._jobs)))

    # ------------------------------------------------------------ one attempt

    def _take(self, token: str, document: bytes) -> WorkerJob:
        on_beat = partial(self._wake, partial(self._on_beat, token))
        try:
            job = WorkerJob.of(token, document, self._cipher, on_beat)
        except PayloadError as error:  # Give it back: a lapsed lease would count against the step.
            self._on_unreadable(error)
            job = WorkerJob(token, StepCall("", "", token, 0), None, on_beat)
        self._jobs[token] = job
        job.uses_http = self.uses_http
        job.items = ItemSender(partial(self._write, job), job.send_details, self._spawn, self._wake)
        self._has_jobs.set()
        if self._processes is not None:
            self._processes.take(job)
        if self._renewer is not None:
            self._renewer.add(token, self._lease_s)
        return job

    async def _fill_slot(self, job: WorkerJob) -> None:
        while True:
            calls: list[tuple[str, bytes]] | None
            try:
                calls = await self._finish(job, await self._outcome_of(job))
            except Interrupted:  # Its lease lapses, so a step that ends each process fails at last.
                calls = []
            finally:
                del self._jobs[job.token]
                if self._renewer is not None:
                    self._renewer.remove(job.token)
                self._has_fewer_jobs.set()
                if not self._jobs:
                    self._has_jobs.clear()
            if not calls:
                break
            job = self._take(*calls[0])
        if calls is not None:
            self._free_slot()

    def _free_slot(self) -> None:
        self._free += 1
        self._has_room.set()

    async def _outcome_of(self, job: WorkerJob) -> bytes:
        if self._processes is not None:
            self._processes.release(job)
        if job.is_stop_requested or not self._is_serving():
            return GIVEN_BACK
        outcome = await self._run(job)
        return with_items(job, outcome) if await job.items.close() else outcome

    async def _finish(self, job: WorkerJob, outcome: bytes) -> list[tuple[str, bytes]] | None:
        """Send an outcome until it is decided. Return the slot's next call, or None if it is freed.

        The answer is "pending" while no owner offers the attempt, as when the last primary has
        already recorded it. The broker keeps the outcome meanwhile (RP-3). So the slot does not
        wait for the decision, and neither does a closing worker if the broker outlives it.
        """
        job.has_ended, slots, was_kept = True, 1, False
        while True:
            was_needed = self._needs_decisions()
            try:
                reply = await self._report(job, "outcome", outcome, slots)
            except EncodeError as error:  # It is too large, or nested too deeply.
                if outcome == (outcome := unrecorded(job, error)):
                    raise
                continue
            is_kept = self._is_closing and not (was_needed or self._needs_decisions())
            # It asks twice, because a primary that has just been elected may not have offered yet.
            if reply.status != "pending" or (is_kept and was_kept):
                break
            was_kept = is_kept
            if slots and self._spares:
                slots, self._spares = 0, self._spares - 1
                self._free_slot()
        self._spares += 1 - slots
        return reply.calls if slots else None

    def _report(
        self, job: WorkerJob, kind: Kind, data: bytes, slots: int = 0
    ) -> Coroutine[Any, Any, StepPollReply]:
        if job.encrypt is not None:
            data = job.encrypt(kind, job.token, data)
        report = StepReport(job.token, kind == "outcome", data, kind == "items")
        return self._ask(self._asking(slots, None, report))

    async def _write(self, job: WorkerJob, document: bytes) -> bool:
        """Send a write until it is decided, and return whether it is recorded."""
        while (status := (await self._report(job, "items", document)).status) == "pending":
            pass
        if status != "recorded":
            job.is_over = True
            self._stop(job)
        return status == "recorded"

    def _on_beat(self, token: str) -> None:
        if (job := self._jobs.get(token)) is not None and job not in self._beating:
            self._beating.add(job)
            self._spawn(self._send_beats(job))

    async def _send_beats(self, job: WorkerJob) -> None:
        """Send each heartbeat at once, unless the attempt has just sent one."""
        try:
            while job.has_beaten and not job.has_ended:
                job.has_beaten = False
                try:
                    await self._report(job, "details", job.sent_details)
                except EncodeError as error:
                    text = "a heartbeat of step %s is dropped: %s"
                    LOGGER.diagnose("unreadable-step-report", text, job.key, error)
                await asyncio.sleep(job.beat_interval_s)
        finally:
            self._beating.discard(job)
