"""A step worker inside an engine, on the application's loop. Its polls are ordinary requests."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from fusee.api.requests import FOR_POOLS, Caller, PollStepsRequest
from fusee.base.errors import EngineStopped, FuseeError, PayloadError
from fusee.step_worker.functions import Functions, Interrupted
from fusee.step_worker.hung import WARN_AFTER_S, report_running
from fusee.step_worker.process_steps import ProcessSteps
from fusee.step_worker.serving import ANY_STEP
from fusee.step_worker.worker import LOGGER, RETRY_S, StepWorker
from fusee.wire.calls import StepPoll, StepPollReply, StepReport
lazy from fusee.executor.direct_call import DirectCall
lazy from fusee.executor.lag_admission import MeasureLag
lazy from fusee.executor.process_pool import ProcessPool
lazy from fusee.io.host.environment import Environment
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.step_worker.renewer_process import Route
lazy from fusee.step_worker.serving import Serving
lazy from fusee.step_worker.worker_job import WorkerJob

UNREADABLE_S = 10.0
"""For how long a step worker takes no attempts after one that it could not decrypt."""
DIRECT_NS = 500_000
"""A step that takes longer goes through the broker, even if its owner serves its pool."""
FAST_TRIP_US, FAST_TRIPS = 5_000, 16
"""After so many fast calls in a row through the broker, an owner tries the step itself. Otherwise a
chain would stay with the step worker that has happened to take its first step."""


class ServingEngine(NamedTuple):
    """What a served pool uses of its engine."""

    loop: asyncio.AbstractEventLoop
    environment: Environment
    caller: Caller
    cipher: Cipher | None
    interceptors: InterceptorChain | None
    measure_lag: MeasureLag | None
    open_processes: Callable[[], ProcessPool] | None
    """None if steps with `process=True` run in threads, as in a simulation."""
    has_broker: Callable[[], bool]
    """Returns whether the broker is in this process, and so ends with it."""
    is_drained: Callable[[], bool] | None
    """None unless the engine is a replica."""
    is_unchecked: Callable[[], bool]
    """Returns whether its deploy check has not passed."""
    on_bug: Callable[[BaseException], None]
    routes: Sequence[Route]
    """How another process reaches the broker. Empty if that is always in this process."""


class ServedWorker(StepWorker):
    """Runs the steps of one `Serving`."""

    uses_http = False
    unwind_s = 0.25

    def __init__(self, serving: Serving, engine: ServingEngine) -> None:
        processes, specs = None, serving.process_specs
        if specs and engine.open_processes is not None:
            processes = ProcessSteps(engine.open_processes(), specs, serving.slots)
        functions = Functions(
            serving.slots,
            engine.loop,
            engine.environment,
            own_loop=serving.own_loop,
            interceptors=engine.interceptors,
            measure_lag=engine.measure_lag,
            processes=processes,
        )
        name = engine.environment.entropy(16).hex()
        routes = () if all(spec.in_process for spec in serving.specs) else engine.routes
        super().__init__(
            name, serving.slots, engine.loop, functions, engine.cipher, engine.on_bug, routes
        )
        self._engine = engine
        self._steps = serving.steps
        self._pools = list(dict.fromkeys(serving.pools))
        self._names = [] if ANY_STEP in serving.steps else sorted(serving.steps)
        self._paused_until_s = 0.0
        self._private: dict[str, DirectCall] = {}
        """By token, the attempts from this engine of which the broker has not heard."""
        self._direct_starts: Counter[str] = Counter()
        self._fast_trips = {name: 0 for name in serving.steps if name not in specs}
        self._context.run(FOR_POOLS.set, True)

    def start(self) -> None:
        """See `StepWorker.start`."""
        super().start()
        self._spawn(self._follow_engine())

    async def _send(self, poll: StepPoll) -> StepPollReply:
        if self._direct_starts and poll.slots:
            poll, self._direct_starts = replace(poll, direct_starts=self._direct_starts), Counter()
        request = PollStepsRequest(poll, has_key=True)
        while True:
            try:
                return await self._engine.caller.call(request)
            except EngineStopped:
                raise asyncio.CancelledError from None
            except FuseeError as error:
                self._warn(error)
                await asyncio.sleep(RETRY_S)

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
            self._name, self._pools, self._names, slots, running or [], report, False, is_unchecked
        )

    def _is_serving(self) -> bool:
        if self._is_closing or (self._paused_until_s and self._loop.time() < self._paused_until_s):
            return False
        is_drained = self._engine.is_drained
        return is_drained is None or not is_drained()

    def _needs_decisions(self) -> bool:
        return self._engine.has_broker()

    async def _follow_engine(self) -> None:
        """Replace the waiting poll when the engine is drained, or has passed its deploy check."""
        engine = self._engine
        state = self._is_serving(), engine.is_unchecked()
        while engine.is_drained is not None or state[1]:
            await asyncio.sleep(RETRY_S)
            if state != (state := (self._is_serving(), engine.is_unchecked())):
                await self._end_polls()

    def _on_unreadable(self, error: PayloadError) -> None:
        self._warn(error)
        self._paused_until_s = self._loop.time() + UNREADABLE_S

    def _run(self, job: WorkerJob) -> Awaitable[bytes]:
        return self._functions.run(job, self._steps[job.name if self._names else ANY_STEP])

    def _stop(self, job: WorkerJob, *, is_harmless: bool = False) -> None:
        """Ask a function to stop. One that does not keeps its slot (RP-16)."""
        if not job.is_stop_requested:
            job.request_stop("cancelled")
            self._loop.call_later(WARN_AFTER_S, self._warn_if_running, job.token)

    def _warn_if_running(self, token: str) -> None:
        if (job := self._jobs.get(token)) is not None and not job.has_ended:
            report_running(job, WARN_AFTER_S, "it keeps its slot until it returns")

    # ------------------------------------------------------------ direct calls (RP-24)

    def has_room_for(self, step: str) -> bool:
        """See `OwnWorker.has_room_for`."""
        slots = self._slots
        if slots.mean_ns(step) >= DIRECT_NS or len(slots.waiting) >= slots.depth(step):
            return False
        has_room = len(self._jobs) + len(self._private) < self._jobs_max and not self._is_pausing()
        is_fit = self._has_new_broker and self._is_serving() and not self._engine.is_unchecked()
        return has_room and is_fit

    def note_round_trip(self, step: str, took_us: int) -> None:
        """See `OwnWorker.note_round_trip`."""
        if (count := self._fast_trips.get(step)) is None:
            return
        self._fast_trips[step] = (count + 1) % FAST_TRIPS if took_us < FAST_TRIP_US else 0
        if count + 1 == FAST_TRIPS and took_us < FAST_TRIP_US:
            self._slots.expect(step, DIRECT_NS // 2)

    def take_direct(self, call: DirectCall) -> None:
        """See `OwnWorker.take_direct`."""
        call.worker = self._name
        self._spawn(self._run_direct(call, self._take_slot()))

    async def _run_direct(self, call: DirectCall, turn: asyncio.Future[bool] | None) -> None:
        has_slot = turn is None or await turn
        (call.claim if has_slot and self._is_serving() else call.publish)()
        if not call.token:
            if has_slot:
                self._slots.release()
            return
        job, outcome = self._job_of(call.token, call.document), b""
        job.is_counted, self._private[job.token] = False, call
        self._direct_starts[job.call.pool] += 1

        def on_end(is_recorded: bool) -> None:
            del self._private[job.token]
            if is_recorded:
                self._forget(job)
                return
            self._jobs[job.token] = job
            self._has_jobs.set()
            if outcome:
                self._spawn(self._finish_alone(job, outcome))

        call.on_end = on_end
        try:
            outcome = await self._run_in_slot(job)
        except Interrupted:
            call.publish()
            self._uncount(job)
            self._forget(job)
            return
        if not call.is_private:
            await self._finish_alone(job, outcome)
            return
        job.has_ended = True
        call.finish(job.token, job.sealed("outcome", outcome))

    def _publish(self, token: str) -> None:
        if (call := self._private.get(token)) is not None:
            call.publish()

    async def drain(self, drain_s: float) -> None:
        """See `StepWorker.drain`."""
        for token in list(self._private):
            self._publish(token)
        await super().drain(drain_s)

    def _count_as_long(self, job: WorkerJob) -> None:
        self._publish(job.token)
        super()._count_as_long(job)

    async def _write(self, job: WorkerJob, document: bytes) -> bool:
        self._publish(job.token)
        return await super()._write(job, document)

    def _on_beat(self, token: str) -> None:
        self._publish(token)
        super()._on_beat(token)
