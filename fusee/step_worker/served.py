"""A step worker inside an engine. Its polls are ordinary requests, so it needs no HTTP API.

    task               what it sends
    one                polls for the free slots
    one                polls that name the running attempts, and so renew their leases
    one for an attempt its outcome, whose answer may bring the slot's next attempt
    as needed          the heartbeats and the writes of an attempt

All of them run on the application's loop. docs/internals/remote-steps.md has the rules.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from functools import partial
from typing import Any, NamedTuple

from fusee.api.requests import FOR_POOLS, Caller, PollStepsRequest
from fusee.api.step_documents import GIVEN_BACK, Kind, StepCall
from fusee.base.errors import EngineStopped, FuseeError, PayloadError, StepCancelled
from fusee.base.limits import STEP_SLOTS_MAX
from fusee.base.logging import logger
from fusee.io.host.wakeup import wake_loop
from fusee.step_worker.hung import WARN_AFTER_S, report_running
from fusee.step_worker.items import TaskItemSender
from fusee.step_worker.job import outcome_of, with_items
from fusee.step_worker.served_functions import Interrupted, ServedFunctions, ServedJob
from fusee.wire.calls import StepPoll, StepPollReply, StepReport
lazy from fusee.executor.lag_admission import MeasureLag
lazy from fusee.executor.process_pool import ProcessSettings
lazy from fusee.io.host.environment import Environment
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.step_worker.serving import Serving

LOGGER = logger("fusee.work")
RETRY_S = 0.25
"""The pause after a request that has failed, and between two looks at the state of the engine."""
UNREADABLE_S = 10.0
"""For how long a step worker takes no attempts after one that it could not decrypt."""
UNWIND_S = 0.25
"""How long a closing engine waits for functions that it has cut off, and then for the broker."""


class ServingEngine(NamedTuple):
    """What a served pool uses of its engine."""

    loop: asyncio.AbstractEventLoop
    environment: Environment
    caller: Caller
    cipher: Cipher | None
    interceptors: InterceptorChain | None
    measure_lag: MeasureLag | None
    process_settings: ProcessSettings | None
    """None if steps with `process=True` run in threads, as in a simulation."""
    has_broker: Callable[[], bool]
    """Returns whether the broker is in this process, and so ends with it."""
    is_drained: Callable[[], bool] | None
    """None unless the engine is a replica."""
    is_unchecked: Callable[[], bool]
    """Returns whether its deploy check has not passed."""
    on_bug: Callable[[BaseException], None]


class ServedWorker:
    """Runs the steps of one `Serving` until `close`. Use it on the application's loop."""

    def __init__(self, serving: Serving, engine: ServingEngine) -> None:
        self._engine = engine
        self._loop = engine.loop
        self._wake = wake_loop(engine.loop)
        self._name = engine.environment.entropy(16).hex()
        self._pools, self._steps = list(dict.fromkeys(serving.pools)), sorted(serving.steps)
        self._free = serving.slots
        """The slots without an attempt, for which no poll asks."""
        self._spares = serving.slots
        """How many more outcomes may wait for their answers without a slot."""
        self._jobs: dict[str, ServedJob] = {}
        self._beating: set[ServedJob] = set()
        self._has_room, self._has_jobs, self._is_idle = (asyncio.Event() for _ in range(3))
        self._is_idle.set()
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._paused_until_s = 0.0
        self._is_closing = self._is_closed = False
        self._functions = ServedFunctions(
            serving,
            engine.loop,
            engine.environment,
            interceptors=engine.interceptors,
            measure_lag=engine.measure_lag,
            process_settings=engine.process_settings,
            on_room=self._has_room.set,
        )
        self._context = Context()
        self._context.run(FOR_POOLS.set, True)
        self._poller = self._spawn(self._poll())
        self._spawn(self._renew())
        self._spawn(self._follow_engine())

    # ------------------------------------------------------------ closing

    async def drain(self, drain_s: float) -> None:
        """Take no more attempts, and let the running ones end. Give back those that do not."""
        until_s = self._loop.time() + drain_s
        self._is_closing = True
        self._has_room.set()
        for job in list(self._jobs.values()):
            job.announce_closing()
        self._spawn(self._end_polls())
        await asyncio.wait((self._poller,), timeout=UNWIND_S)  # Its answer may have attempts.
        self._spawn(self._end_finishes())
        if await self._wait_idle(until_s - self._loop.time()):
            return
        for job in list(self._jobs.values()):
            how = "has no answer to its outcome" if job.has_ended else "was cut off by closing"
            LOGGER.diagnose("step-cut-off", "step %s %s; it may run again", job.key, how)
            job.request_stop("shutdown")
        if not await self._wait_idle(min(UNWIND_S, drain_s / 4)):
            running = [job for job in self._jobs.values() if not job.has_ended]
            if giving := [self._spawn(self._give_back(job)) for job in running]:
                await asyncio.wait(giving, timeout=UNWIND_S)

    async def _wait_idle(self, timeout_s: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, timeout_s)):
                await self._is_idle.wait()
        return not self._jobs

    async def _give_back(self, job: ServedJob) -> None:
        """Have an attempt offered again at once, and not after a lease period."""
        job.saw_stop = True
        stopped = StepCancelled(f"step {job.key} was cut off: its engine closed")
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
            self._engine.on_bug(error)

    async def _ask(self, poll: StepPoll) -> StepPollReply:
        """Repeat a request until it has an answer, and stop the attempts that this names."""
        request = PollStepsRequest(poll, has_key=True)
        while True:
            try:
                reply = await self._engine.caller.call(request)
            except EngineStopped:
                raise asyncio.CancelledError from None
            except FuseeError as error:
                self._warn(error)
                await asyncio.sleep(RETRY_S)
                continue
            for token in reply.stop:
                if (job := self._jobs.get(token)) is not None:
                    job.is_over |= token in reply.ended
                    self._stop(job)
            return reply

    def _warn(self, error: FuseeError) -> None:
        text = "this engine cannot run the steps of pool '%s' now: %s"
        LOGGER.diagnose("poll-failed", text, self._pools[0], error, subject=type(error).__name__)

    def _asking(
        self, slots: int, running: list[str] | None = None, report: StepReport | None = None
    ) -> StepPoll:
        """Return a poll. It names the pools only while this engine serves them (RP-20)."""
        if not self._is_serving():
            return StepPoll(self._name, running=running or [], report=report)
        slots = 0 if self._functions.is_delaying else slots
        is_unchecked = self._engine.is_unchecked()
        return StepPoll(
            self._name, self._pools, self._steps, slots, running or [], report, False, is_unchecked
        )

    def _is_serving(self) -> bool:
        if self._is_closing or (self._paused_until_s and self._loop.time() < self._paused_until_s):
            return False
        is_drained = self._engine.is_drained
        return is_drained is None or not is_drained()

    async def _end_polls(self) -> None:
        await self._ask(StepPoll(self._name, is_closing=True))

    async def _end_finishes(self) -> None:
        """Have a broker elsewhere say soon which outcomes it only keeps for a later owner."""
        while self._jobs:
            if not self._engine.has_broker() and any(job.has_ended for job in self._jobs.values()):
                await self._end_polls()
            await asyncio.sleep(RETRY_S)

    async def _follow_engine(self) -> None:
        """Replace the waiting poll when the engine is drained, or has passed its deploy check."""
        engine = self._engine
        state = self._is_serving(), engine.is_unchecked()
        while engine.is_drained is not None or state[1]:
            await asyncio.sleep(RETRY_S)
            if state != (state := (self._is_serving(), engine.is_unchecked())):
                await self._end_polls()

    async def _poll(self) -> None:
        while not self._is_closing:
            if not self._free or self._functions.is_delaying:
                self._has_room.clear()
                await self._has_room.wait()
                continue
            poll = self._asking(min(self._free, STEP_SLOTS_MAX))
            if not poll.slots:
                await asyncio.sleep(RETRY_S)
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

    def _take(self, token: str, document: bytes) -> ServedJob:
        on_beat = partial(self._wake, partial(self._on_beat, token))
        try:
            job = ServedJob.of(token, document, self._engine.cipher, on_beat)
        except PayloadError as error:  # Give it back: a lapsed lease would count against the step.
            self._warn(error)
            self._paused_until_s = self._loop.time() + UNREADABLE_S
            job = ServedJob(token, StepCall("", "", token, 0), None, on_beat)
        self._jobs[token] = job
        job.items = TaskItemSender(
            partial(self._write, job), job.send_details, self._spawn, self._wake
        )
        self._has_jobs.set()
        self._is_idle.clear()
        return job

    async def _fill_slot(self, job: ServedJob) -> None:
        while True:
            calls: list[tuple[str, bytes]] | None
            try:
                calls = await self._finish(job, await self._outcome_of(job))
            except Interrupted:  # Its lease lapses, so a step that ends each process fails at last.
                calls = []
            finally:
                del self._jobs[job.token]
                if not self._jobs:
                    self._has_jobs.clear()
                    self._is_idle.set()
            if not calls:
                break
            job = self._take(*calls[0])
        if calls is not None:
            self._free_slot()

    def _free_slot(self) -> None:
        self._free += 1
        self._has_room.set()

    async def _outcome_of(self, job: ServedJob) -> bytes:
        if job.is_stop_requested or not self._is_serving():
            return GIVEN_BACK
        outcome = await self._functions.run(job)
        items = job.items
        assert isinstance(items, TaskItemSender)
        return with_items(job, outcome) if await items.close() else outcome

    async def _finish(self, job: ServedJob, outcome: bytes) -> list[tuple[str, bytes]] | None:
        """Send an outcome until it is decided. Return the slot's next call, or None if it is freed.

        The answer is "pending" while no owner offers the attempt, as when the last primary has
        already recorded it. The broker keeps the outcome meanwhile (RP-3). So the slot does not
        wait for the decision, and neither does a closing engine if the broker outlives it.
        """
        job.has_ended, slots, has_broker = True, 1, self._engine.has_broker
        was_kept = False
        while True:
            had_broker = has_broker()
            reply = await self._report(job, "outcome", outcome, slots)
            is_kept = self._is_closing and not (had_broker or has_broker())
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
        self, job: ServedJob, kind: Kind, data: bytes, slots: int = 0
    ) -> Coroutine[Any, Any, StepPollReply]:
        if job.encrypt is not None:
            data = job.encrypt(kind, job.token, data)
        report = StepReport(job.token, kind == "outcome", data, kind == "items")
        return self._ask(self._asking(slots, None, report))

    async def _write(self, job: ServedJob, document: bytes) -> bool:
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

    async def _send_beats(self, job: ServedJob) -> None:
        """Send each heartbeat at once, unless the attempt has just sent one."""
        try:
            while job.has_beaten and not job.has_ended:
                job.has_beaten = False
                await self._report(job, "details", job.sent_details)
                await asyncio.sleep(job.beat_interval_s)
        finally:
            self._beating.discard(job)

    def _stop(self, job: ServedJob) -> None:
        """Ask a function to stop. One that does not keeps its slot (RP-16)."""
        if not job.is_stop_requested:
            job.request_stop("cancelled")
            self._loop.call_later(WARN_AFTER_S, self._warn_if_running, job.token)

    def _warn_if_running(self, token: str) -> None:
        if (job := self._jobs.get(token)) is not None and not job.has_ended:
            report_running(job, WARN_AFTER_S, "it keeps its slot until it returns")
