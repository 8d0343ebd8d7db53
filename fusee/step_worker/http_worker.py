"""A step worker that needs only the HTTP API. `fusee work` runs it, and so does a host.

No function runs on its loop, so none can delay the renewal of a lease.
docs/contribute/step-protocol.md has the messages.
"""

import asyncio
import os
import socket
import threading
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import closing
from typing import Any
lazy from pathlib import Path

import msgspec
from msgspec import Raw

from fusee.api.step_documents import is_encrypted
from fusee.base.declined import StepDeclined
from fusee.base.errors import PayloadError
from fusee.io.host.environment import Environment
from fusee.loop.host_support import new_loop
from fusee.loop.value_diagnostics import install_value_diagnostics
from fusee.sdk.step import StepSpec
from fusee.step_worker.api import StepApi, tls_context
from fusee.step_worker.functions import Functions
from fusee.step_worker.hung import HungFunctions, Watched
from fusee.step_worker.job import Job, outcome_of
from fusee.step_worker.process_steps import ProcessSteps
from fusee.step_worker.worker import StepWorker
from fusee.wire.calls import StepPoll, StepPollReply, StepReport
lazy from fusee.executor.process_pool import ProcessPool, ProcessSettings
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.step_worker.renewer_process import Route
lazy from fusee.step_worker.serving import RunForeign
lazy from fusee.step_worker.worker_job import WorkerJob

DRAIN_S = 10.0
_read_fields = msgspec.json.Decoder(dict[str, Raw]).decode


class HttpWorker(StepWorker):
    """Runs steps, which it knows by their pool and name.

    It calls `on_ready` when the API has first accepted it, on the loop of its async functions if it
    has one. It calls `on_hung` once it takes no more attempts and runs only hung functions; the
    caller must then close it and end those threads.
    """

    uses_http = True
    unwind_s = 1.0

    def __init__(
        self,
        steps: Mapping[tuple[str, str], StepSpec | RunForeign],
        api: StepApi,
        loop: asyncio.AbstractEventLoop,
        *,
        slots: int,
        cipher: Cipher | None = None,
        interceptors: InterceptorChain | None = None,
        on_failure: Callable[[BaseException], None],
        on_ready: Callable[[], None] = lambda: None,
        on_hung: Callable[[], None] = lambda: None,
        kill_after_s: float | None = None,
        settings: ProcessSettings | None = None,
        routes: Sequence[Route] = (),
    ) -> None:
        install_value_diagnostics()
        specs = [step for step in steps.values() if isinstance(step, StepSpec)]
        self._pool = processes = None
        if settings is not None and (apart := {one.name: one for one in specs if one.in_process}):
            self._pool = ProcessPool(loop, settings.step_processes, interceptors, settings)
            processes = ProcessSteps(self._pool, apart, slots)
        functions = Functions(
            slots,
            loop,
            Environment(),
            own_loop=bool(specs),
            interceptors=interceptors,
            processes=processes,
        )
        functions.on_abandoned = lambda calls: self._wake(lambda: self._watch_abandoned(calls))
        name = f"{socket.gethostname()[:100]}-{os.getpid()}-{os.urandom(4).hex()}"
        routes = () if all(spec.in_process for spec in specs) else routes
        super().__init__(name, slots, loop, functions, cipher, on_failure, routes)
        self._steps = steps
        self._pools = sorted({pool for pool, _ in steps})
        self._names = sorted({name for _, name in steps})
        self._api = api
        self._slot_count = slots
        self._on_ready = on_ready
        self._on_hung = on_hung
        self._hung = HungFunctions(slots, kill_after_s)
        self._has_stops = asyncio.Event()
        self._is_loop_hung = False
        self.has_left_functions = False
        """Whether a function still ran at `close`, or a call that one had left in a thread."""
        self._thread = threading.Thread(target=self._run_loop, name="fusee-work", daemon=True)

    @classmethod
    def in_thread(cls, steps: Iterable[StepSpec], api: StepApi, **options: Any) -> HttpWorker:
        """Start a worker on a loop in a new thread. `close_thread` ends it."""
        by_name = {(spec.pool, spec.name): spec for spec in steps}
        worker = cls(by_name, api, new_loop(), **options)
        worker._loop.call_soon(worker.start)
        worker._thread.start()
        return worker

    def close_thread(self, drain_s: float) -> None:
        """Drain and close a worker of `in_thread`, and wait for that."""
        asyncio.run_coroutine_threadsafe(self.drain(drain_s), self._loop).result()
        self._loop.call_soon_threadsafe(self.close)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()

    def _run_loop(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop):
            self._loop.run_forever()

    def start(self) -> None:
        """See `StepWorker.start`."""
        super().start()
        self._spawn(self._watch())

    def close(self) -> None:
        """See `StepWorker.close`."""
        shared = self._functions.shared
        self.has_left_functions |= not all(job.has_ended for job in self._jobs.values())
        self.has_left_functions |= shared is not None and bool(shared.thread_calls)
        super().close()
        self._api.close()
        if self._pool is not None:
            self._pool.close()

    # ------------------------------------------------------------ requests

    async def _poll(self) -> None:
        await self._send(StepPoll(self._name, self._pools, self._names, 1, is_closing=True))
        shared = self._functions.shared
        (self._loop if shared is None else shared.loop).call_soon_threadsafe(self._on_ready)
        await super()._poll()

    def _asking(
        self, slots: int, running: list[str] | None = None, report: StepReport | None = None
    ) -> StepPoll:
        # With its pools, the answer to a renewal says whether attempts wait for a slot.
        if running and not (self._hung.is_watching and len(running) >= self._slot_count):
            return StepPoll(self._name, running=running)
        slots = 0 if self._is_closing or self._hung.is_pausing else slots
        return StepPoll(self._name, self._pools, self._names, slots, running or [], report)

    async def _send(self, poll: StepPoll) -> StepPollReply:
        answer = await self._api.post(*_request_of(poll, has_key=self._cipher is not None))
        calls = [(one.token, one.encrypted or bytes(one.call)) for one in answer.attempts]
        return StepPollReply(
            *(answer.lease, calls, answer.stop, answer.status),
            *(answer.ended, answer.harmless, answer.decided),
        )

    def _on_unreadable(self, error: PayloadError) -> None:
        self._is_closing = True
        self._on_failure(error)

    # ------------------------------------------------------------ functions

    def _run(self, job: WorkerJob) -> Awaitable[bytes]:
        step = self._steps.get((job.call.pool, job.name), _decline)
        return self._functions.run(job, step)

    def _stop(self, job: WorkerJob, *, is_harmless: bool = False) -> None:
        job.request_stop("cancelled")
        self._hung.watch(job, self._loop.time(), is_refused=job.is_over, is_harmless=is_harmless)
        self._has_stops.set()

    def _watch_abandoned(self, calls: Iterable[Watched]) -> None:
        for call in calls:
            self._hung.watch(call, self._loop.time(), is_refused=True)
            self._has_stops.set()

    def _is_pausing(self) -> bool:
        return self._hung.is_pausing

    def _live_jobs(self) -> list[WorkerJob]:
        """Return the attempts that are not hung, and not on a loop that a hung one blocks."""
        return [
            job
            for job in self._jobs.values()
            if job not in self._hung.jobs and not (self._is_loop_hung and job.is_on_loop)
        ]

    async def _watch(self) -> None:
        """Report the functions that do not stop, until only a restart is left to do (RP-11)."""
        hung, shared = self._hung, self._functions.shared
        while True:
            if not hung.is_watching:
                self._has_stops.clear()
                await self._has_stops.wait()
            now_s, blocker = self._loop.time(), None
            if shared is not None:
                blocker = shared.blocking_step(now_s, hung.kill_after_s)
                if any(job.is_on_loop and job is not blocker for job in self._jobs.values()):
                    hung.note_need([blocker], now_s)
                hung.note_need(shared.excess_calls(), now_s)
            hung.check(now_s, self._live_jobs())
            self._is_loop_hung = blocker in hung.jobs
            self._has_room.set()
            self._has_fewer_jobs.set()
            if hung.jobs and not (self._live_jobs() or self._is_closing):
                self._is_closing = True
                self._on_hung()
            await asyncio.sleep(hung.period_s)


async def renew_over_http(
    token: str, ca_file: Path | None, cert_file: Path | None, url: str, poll: StepPoll
) -> None:
    """Send a poll until it is answered; in the renewer (RP-31)."""
    with closing(StepApi([url], token, tls_context(ca_file, cert_file))) as api:
        await api.post(*_request_of(poll, has_key=True))


async def _decline(job: Job) -> bytes:
    """Hand back a step that is in another pool here. A poll lists pools and names apart."""
    text = f"it has the step '{job.name}' only in another pool than '{job.call.pool}'"
    return outcome_of(job, error=StepDeclined(text))


def _request_of(poll: StepPoll, *, has_key: bool) -> tuple[str, dict[str, Any]]:
    """Return the route and the body that carry a poll."""
    body: dict[str, Any] = {"worker": poll.worker}
    report = poll.report
    if poll.pools and (report is None or report.is_outcome):
        body |= {"pools": poll.pools, "steps": poll.steps, "slots": poll.slots, "has_key": has_key}
    if poll.prefetch:
        body["prefetch"] = poll.prefetch
    if poll.outcomes:
        body["outcomes"] = [
            {"token": token}
            | ({"encrypted": data} if is_encrypted(data) else {"outcome": Raw(data)})
            for token, data in poll.outcomes
        ]
    if report is None:
        return "poll", body | {"running": poll.running, "closing": poll.is_closing}
    body["token"] = report.token
    if is_encrypted(report.data):
        body["encrypted"] = report.data
    elif report.is_write:
        body |= _read_fields(report.data)
    else:
        body["outcome" if report.is_outcome else "details"] = Raw(report.data or b"null")
    return "finish" if report.is_outcome else "write" if report.is_write else "heartbeat", body
