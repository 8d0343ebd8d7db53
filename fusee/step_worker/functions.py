"""Run a step worker's functions: in tasks, in threads, in step processes or in a program."""

import asyncio
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from contextvars import Context
from functools import partial
from typing import Any

from fusee.api.step_documents import GIVEN_BACK
from fusee.base.exits import ends_process
from fusee.executor.lag_admission import LagAdmission, MeasureLag
from fusee.io.host.wakeup import wake_loop
from fusee.sdk.step import StepSpec
from fusee.step_worker.calling import (
    await_function,
    call_function,
    enter,
    outcome_with,
)
from fusee.step_worker.job import raised
from fusee.step_worker.process_steps import ProcessSteps
from fusee.step_worker.shared_loop import SharedLoop, ThreadCall
from fusee.telemetry import has_provider
lazy from fusee.io.host.environment import Environment
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.step_worker.serving import RunForeign
lazy from fusee.step_worker.worker_job import WorkerJob


class Interrupted(Exception):
    """A function has ended with the application: by Ctrl-C or `sys.exit` on its loop."""


class Functions:
    """The functions of one step worker. Use it on that worker's loop."""

    def __init__(
        self,
        slots: int,
        loop: asyncio.AbstractEventLoop,
        environment: Environment,
        *,
        own_loop: bool,
        interceptors: InterceptorChain | None,
        measure_lag: MeasureLag | None = None,
        processes: ProcessSteps | None = None,
    ) -> None:
        """With `own_loop`, async functions share a further loop, and so cannot block `loop`."""
        self._loop = loop
        self._interceptors = interceptors
        self.processes = processes
        """Without them, steps with `process=True` run in threads."""
        self.on_room: Callable[[], None] = lambda: None
        """Called when `is_delaying` has ended."""
        self.on_abandoned: Callable[[list[ThreadCall]], None] = lambda _: None
        """Gets the calls that a stopped function has left in threads, on the shared loop."""
        self._is_traced = has_provider()
        self._now_ns = environment.clock.monotonic_ns
        self._threads = environment.make_threads(slots, wake_loop(loop))
        self._in_threads: set[WorkerJob] = set()
        self._delayed: deque[tuple[WorkerJob, asyncio.Future[None]]] = deque()
        """The sync steps that wait until the node's thread is on time (ST-10)."""
        self._admission: LagAdmission | None = None
        if measure_lag is not None:
            cpu_ns, clock = self._threads.cpu_ns, environment.clock
            self._admission = LagAdmission(measure_lag, cpu_ns, loop, clock, self._admit_delayed)
        self.shared: SharedLoop | None = None
        if own_loop:
            self.shared = SharedLoop(slots)
            threading.Thread(target=self.shared.run, name="fusee-work-loop", daemon=True).start()

    @property
    def is_delaying(self) -> bool:
        """Whether attempts wait here, so that further ones should go to other step workers."""
        return bool(self._delayed)

    def run(self, job: WorkerJob, step: StepSpec | RunForeign) -> Awaitable[bytes]:
        """Call the function of an attempt, and return its outcome. Raises `Interrupted`."""
        if not isinstance(step, StepSpec):
            return self._run_foreign(job, step)
        if step.is_async:
            return self._run_async(job, step, None)
        if step.in_process and self.processes is not None:
            return self.processes.run(job, step)
        return self._run_in_thread(job, step)

    async def _run_foreign(self, job: WorkerJob, run: RunForeign) -> bytes:
        began_ns = self._now_ns()
        outcome = await run(job)
        job.took_ns = max(1, self._now_ns() - began_ns)
        return outcome

    def close(self) -> None:
        """End the idle threads. A function in a thread goes on."""
        self._threads.close()
        if self.shared is not None:
            self.shared.stop()

    # ------------------------------------------------------------ tasks

    async def _run_async(
        self, job: WorkerJob, spec: StepSpec, begun: Awaitable[Any] | None
    ) -> bytes:
        running = self._await(job, spec, begun)
        if self.shared is not None:
            job.runs_in = job.runs_in or running  # It needs the loop even to begin.
            submitted = Context().run(asyncio.run_coroutine_threadsafe, running, self.shared.loop)
            return await asyncio.wrap_future(submitted)
        try:
            return await self._loop.create_task(running, name="fusee-step", context=Context())
        except KeyboardInterrupt, SystemExit:  # The loop has already raised it.
            raise Interrupted from None

    async def _await(self, job: WorkerJob, spec: StepSpec, begun: Awaitable[Any] | None) -> bytes:
        enter(job, is_traced=self._is_traced)
        began_ns = self._now_ns()
        called = call_function(job, spec, self._interceptors) if begun is None else begun
        if isinstance(called, bytes):
            return called
        value, error = await await_function(job, called)
        job.took_ns += max(1, self._now_ns() - began_ns)
        if self.shared is None and error is not None and ends_process(error):
            raise error  # It ends the application, as it would in a local step.
        if self.shared is not None and job.is_stop_requested:
            self.on_abandoned(self.shared.abandon_threads(job))
        return outcome_with(job, spec, value, error)

    # ------------------------------------------------------------ threads

    async def _run_in_thread(self, job: WorkerJob, spec: StepSpec) -> bytes:
        if self._delayed or not self._admit(job):
            self._delayed.append((job, admitted := self._loop.create_future()))
            await admitted
        ended: asyncio.Future[bytes | Awaitable[Any]] = self._loop.create_future()

        def on_done(called: bytes | Awaitable[Any], error: BaseException | None) -> None:
            self._in_threads.discard(job)
            if self._admission is not None:
                self._admission.ended(job.name, others_wait=bool(self._delayed))
                self._admit_delayed()
            if not ended.done():
                ended.set_result(called if error is None else raised(job, error))

        self._threads.submit(partial(self._call, job, spec), Context(), on_done)
        called = await ended
        return called if isinstance(called, bytes) else await self._run_async(job, spec, called)

    def _call(self, job: WorkerJob, spec: StepSpec) -> bytes | Awaitable[Any]:
        if job.is_stop_requested or job.is_closing:
            return GIVEN_BACK
        enter(job, is_traced=self._is_traced)
        began_ns = self._now_ns()
        called = call_function(job, spec, self._interceptors)
        job.took_ns = max(1, self._now_ns() - began_ns)
        return called

    def _admit(self, job: WorkerJob) -> bool:
        if self._admission is not None:
            # A thread that was asked to stop may hang for ever; it must not hold up all others.
            is_alone = all(other.is_stop_requested for other in self._in_threads)
            if not self._admission.admit(job.name, is_alone=is_alone):
                return False
            self._in_threads.add(job)
        return True

    def _admit_delayed(self) -> None:
        delayed = self._delayed
        while delayed and (delayed[0][1].done() or self._admit(delayed[0][0])):
            if not (admitted := delayed.popleft()[1]).done():
                admitted.set_result(None)
            if not delayed:
                self.on_room()
