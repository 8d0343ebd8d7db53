"""A step worker takes the attempts of pools, runs their functions, and reports on them.

    task               what it sends
    one                polls for the free slots
    one                polls for attempts of short steps, which then wait for a slot
    one                polls that name the running attempts, and so renew their leases
    one for an attempt its outcome, whose answer may bring the slot's next attempt
    as needed          the outcomes of several short steps; an attempt's heartbeats and writes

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

from msgspec.structs import replace

from fusee.api.step_documents import GIVEN_BACK, Kind, StepCall
from fusee.base.errors import EncodeError, PayloadError, StepCancelled
from fusee.base.limits import KIB, STEP_SLOTS_MAX
from fusee.base.logging import logger
from fusee.io.host.wakeup import wake_loop
from fusee.step_worker.functions import Functions, Interrupted
from fusee.step_worker.items import ItemSender
from fusee.step_worker.job import outcome_of, unrecorded, with_items
from fusee.step_worker.renewer import Renewer
from fusee.step_worker.slots import PREFETCH_TOTAL_MAX, Slots
from fusee.step_worker.worker_job import WorkerJob
from fusee.wire.calls import StepPoll, StepPollReply, StepReport
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.step_worker.renewer_process import Route

LOGGER = logger("fusee.work")
RETRY_S = 0.25
"""The pause after a request that has failed, and between two looks at a state that has no event."""
CHECK_S = 0.025
"""How often a step worker looks whether its short steps are still short."""
BATCH_MAX, BATCHED_BYTES_MAX = 32, 16 * KIB
"""How many outcomes share a request, and the size of the largest one that does."""
EXTRA_JOBS_MAX = 8 * PREFETCH_TOTAL_MAX
"""With this many attempts beyond its slots, also ended ones, a step worker takes no extra one."""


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
        self._jobs_max = slots + EXTRA_JOBS_MAX
        self._slots = Slots(slots)
        self._extras: dict[WorkerJob, bool] = {}
        """The running attempts that are not counted, and whether a check has seen each."""
        self._unsent: list[tuple[WorkerJob, bytes]] = []
        """The outcomes that wait for those of the next attempts."""
        self._check_timer: asyncio.TimerHandle | None = None
        self._has_new_broker = False
        """Whether the last answer came from a broker that takes `prefetch` and `outcomes`."""
        self._may_prefetch = asyncio.Event()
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
        self._may_prefetch.set()
        self._slots.send_back()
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
        if self._check_timer is not None:
            self._check_timer.cancel()
        for job in [*self._jobs.values(), *self._extras]:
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
        self._lease_s, self._has_new_broker = reply.lease_s, reply.decided is not None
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
        await asyncio.gather(self._poll_for_slots(), self._prefetch())

    async def _poll_for_slots(self) -> None:
        while not self._is_closing:
            if self._free <= 0 or self._is_pausing():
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
                self._spawn(self._work(self._take(token, document)))

    async def _prefetch(self) -> None:
        """Keep enough attempts of short steps waiting that no slot idles (RP-22)."""
        slots = self._slots
        while not self._is_closing:
            poll = self._asking(1)
            depths = {step: depth for step in poll.steps if (depth := slots.depth(step))}
            depth = min(depths.values(), default=0)
            room = min(depth - len(slots.waiting), self._jobs_max - len(self._jobs))
            if not (2 * room > depth > 0 and poll.slots and self._has_new_broker):
                self._may_prefetch.clear()
                await self._may_prefetch.wait()
                continue
            reply = await self._ask_new(replace(poll, steps=list(depths), slots=0, prefetch=room))
            for token, document in () if reply is None else reply.calls:
                self._spawn(self._work(self._take(token, document, is_counted=False)))
            await asyncio.sleep(0)  # Let them take their places.

    async def _ask_new(self, poll: StepPoll) -> StepPollReply | None:
        """Send a poll that the API of the previous release refuses, and then return None."""
        try:
            return await self._ask(poll)
        except EncodeError:
            self._has_new_broker = False
            return None

    async def _renew(self) -> None:
        while True:
            await self._has_jobs.wait()
            await self._ask(self._asking(0, list(self._jobs)))

    # ------------------------------------------------------------ one attempt

    def _take(self, token: str, document: bytes, *, is_counted: bool = True) -> WorkerJob:
        job = self._jobs[token] = self._job_of(token, document)
        job.is_counted = is_counted
        self._has_jobs.set()
        if self._processes is not None:
            self._processes.take(job)
        return job

    def _job_of(self, token: str, document: bytes) -> WorkerJob:
        on_beat = partial(self._wake, partial(self._on_beat, token))
        try:
            job = WorkerJob.of(token, document, self._cipher, on_beat)
        except PayloadError as error:  # Give it back: a lapsed lease would count against the step.
            self._on_unreadable(error)
            job = WorkerJob(token, StepCall("", "", token, 0), None, on_beat)
        job.uses_http = self.uses_http
        job.items = ItemSender(partial(self._write, job), job.send_details, self._spawn, self._wake)
        return job

    def _forget(self, job: WorkerJob) -> None:
        self._jobs.pop(job.token, None)
        if self._renewer is not None:
            self._renewer.remove(job.token)
        self._has_fewer_jobs.set()
        if not self._jobs:
            self._has_jobs.clear()

    async def _work(self, job: WorkerJob) -> None:
        """Run an attempt, and then those that the answers to the outcomes bring."""
        while True:
            try:
                outcome = await self._outcome_of(job)
            except Interrupted:  # Its lease lapses, so a step that ends each process fails at last.
                self._uncount(job)
                self._forget(job)
                return
            if self._unsent or self._slots.waiting or not job.is_counted or self._free < 0:
                self._finish_later(job, outcome)
                return
            if not (calls := await self._finish(job, outcome)):
                return
            job = self._take(*calls[0])

    def _uncount(self, job: WorkerJob) -> None:
        if job.is_counted:
            job.is_counted = False
            self._free += 1
            self._has_room.set()

    async def _outcome_of(self, job: WorkerJob) -> bytes:
        turn = self._take_slot(is_first=job.is_counted)
        has_slot = turn is None or await turn
        if self._processes is not None:
            self._processes.release(job)
        return await self._run_in_slot(job) if has_slot else GIVEN_BACK

    def _take_slot(self, *, is_first: bool = False) -> asyncio.Future[bool] | None:
        if (turn := self._slots.take(is_first=is_first)) is not None:
            self._watch_slots()
        return turn

    async def _run_in_slot(self, job: WorkerJob) -> bytes:
        """Call the function in the slot that its attempt has taken, and pass the slot on."""
        slots = self._slots
        try:
            if job.is_stop_requested or not self._is_serving():
                return GIVEN_BACK
            if self._renewer is not None:  # Only now, so that a waiting attempt would lapse.
                self._renewer.add(job.token, self._lease_s)
            if not job.is_counted:
                self._extras[job] = False
                self._watch_slots()
            outcome = await self._run(job)
        finally:
            self._extras.pop(job, None)
            slots.release(job.name, job.took_ns)
            if 2 * len(slots.waiting) < slots.depth(job.name):
                self._may_prefetch.set()
        return with_items(job, outcome) if await job.items.close() else outcome

    def _watch_slots(self) -> None:
        if self._check_timer is None:
            self._check_timer = self._loop.call_later(CHECK_S, self._check, context=self._context)

    def _check(self) -> None:
        """Let no attempt and no outcome wait behind a function that has turned out long."""
        self._check_timer = None
        self._slots.check()
        self._send_outcomes()
        for job, is_long in list(self._extras.items()):
            if is_long:
                self._count_as_long(job)
            else:
                self._extras[job] = True
        if self._extras or self._slots.waiting:
            self._watch_slots()

    def _count_as_long(self, job: WorkerJob) -> None:
        del self._extras[job]
        job.is_counted = True
        self._free -= 1

    # ------------------------------------------------------------ outcomes

    def _finish_later(self, job: WorkerJob, outcome: bytes) -> None:
        """Send an outcome together with those of the attempts that wait behind it."""
        job.has_ended = True
        if len(outcome) > BATCHED_BYTES_MAX or not self._has_new_broker:
            self._spawn(self._finish_alone(job, outcome))
        else:
            self._unsent.append((job, outcome))
        self._uncount(job)
        if len(self._unsent) >= BATCH_MAX:
            self._send_outcomes()
        elif not self._slots.waiting:
            self._loop.call_soon(self._send_outcomes)  # Others may end in this iteration.

    def _send_outcomes(self) -> None:
        if self._unsent:
            batch, self._unsent = self._unsent, []
            self._spawn(self._finish_together(batch))

    async def _finish_together(self, batch: list[tuple[WorkerJob, bytes]]) -> None:
        outcomes = [(job.token, job.sealed("outcome", data)) for job, data in batch]
        reply = await self._ask_new(StepPoll(self._name, outcomes=outcomes))
        decided = set(() if reply is None else reply.decided or ())
        for job, outcome in batch:
            if job.token in decided:
                self._forget(job)
            else:
                self._spawn(self._finish_alone(job, outcome))
        self._may_prefetch.set()

    async def _finish_alone(self, job: WorkerJob, outcome: bytes) -> None:
        self._uncount(job)
        await self._finish(job, outcome)

    async def _finish(self, job: WorkerJob, outcome: bytes) -> list[tuple[str, bytes]]:
        """Send an outcome until it is decided. Return the next call of a counted attempt, if any.

        The answer is "pending" while no owner offers the attempt, as when the last primary has
        already recorded it. The broker keeps the outcome meanwhile (RP-3). So the slot does not
        wait for the decision, and neither does a closing worker if the broker outlives it.
        """
        job.has_ended, was_kept, spares = True, False, 0
        while True:
            was_needed = self._needs_decisions()
            try:
                reply = await self._report(job, "outcome", outcome, int(job.is_counted))
            except EncodeError as error:  # It is too large, or nested too deeply.
                if outcome == (outcome := unrecorded(job, error)):
                    raise
                continue
            is_kept = self._is_closing and not (was_needed or self._needs_decisions())
            # It asks twice, because a primary that has just been elected may not have offered yet.
            if reply.status != "pending" or (is_kept and was_kept):
                break
            was_kept = is_kept
            if job.is_counted and self._spares:
                spares, self._spares = 1, self._spares - 1
                self._uncount(job)
        self._spares += spares
        if not reply.calls:
            self._uncount(job)
        self._forget(job)
        return reply.calls

    def _report(
        self, job: WorkerJob, kind: Kind, data: bytes, slots: int = 0
    ) -> Coroutine[Any, Any, StepPollReply]:
        report = StepReport(job.token, kind == "outcome", job.sealed(kind, data), kind == "items")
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
