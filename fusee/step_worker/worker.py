"""A step worker in Python, which `fusee work` runs. It needs only the HTTP API.

    thread           what it sends
    one              polls for the free slots
    one              polls that name the running attempts, and so renew their leases
    one              heartbeats
    one              nothing; it looks for functions that hang
    one for a slot   calls a function, and sends a finish, whose answer may bring the next attempt
    one for a call   writes, on the connection of its slot, if the function writes to a stream

Async functions share one event loop, in a further thread. docs/contribute/step-protocol.md has the
messages.
"""

import asyncio
import os
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Generator, Iterable
from contextlib import contextmanager, suppress
from contextvars import Context
from functools import partial
from queue import SimpleQueue
from typing import Any, NamedTuple

from fusee.api.step_documents import GIVEN_BACK, StepCall
from fusee.base.errors import (
    ConfigError,
    EncodeError,
    FuseeError,
    KeyMissing,
    StepCancelled,
)
from fusee.base.logging import logger
from fusee.loop.value_diagnostics import install_value_diagnostics
from fusee.step_worker.calling import await_function, call_function, enter, outcome_with
from fusee.step_worker.connection import PAUSE_S_MIN, Answer, Connection, GivenAttempt, StepApi
from fusee.step_worker.hung import HungFunctions, Watched
from fusee.step_worker.items import ItemSender
from fusee.step_worker.job import Job, outcome_of, unrecorded, with_items
from fusee.step_worker.shared_loop import SharedLoop
from fusee.telemetry import has_provider
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.sdk.step import StepSpec

LOGGER = logger("fusee.work")
DECLINED_S = 10.0
DRAIN_S = 10.0
UNWIND_S = 1.0
"""How long a closing step worker waits for functions that it has cut off, and then for the API."""


class ForeignStep(NamedTuple):
    """A step whose function is in another process."""

    pool: str
    name: str
    run: Callable[[Job], bytes]
    """Blocks until the function has ended, and returns the outcome."""


class StepWorker:
    """Runs steps of pools, at most `slots` at a time, from `start` until `close`.

    `on_ready` is called on its event loop when the API has first accepted it. `on_failure` is
    called in any thread if it cannot go on. `on_hung` is called in any thread once it takes no more
    attempts and runs only hung functions; the caller must then close it and end those threads.
    """

    def __init__(
        self,
        steps: Iterable[StepSpec | ForeignStep],
        api: StepApi,
        *,
        slots: int,
        cipher: Cipher | None = None,
        interceptors: InterceptorChain | None = None,
        on_failure: Callable[[Exception], None],
        on_ready: Callable[[], None] = lambda: None,
        on_hung: Callable[[], None] = lambda: None,
        kill_after_s: float | None = None,
    ) -> None:
        self._steps = {(spec.pool, spec.name): spec for spec in steps}
        self._declined: dict[str, float] = {}
        """By name, until when polls leave out a step that came from another pool."""
        self._api = api
        self._cipher = cipher
        self._interceptors = interceptors
        self._on_failure = on_failure
        self._on_ready = on_ready
        self._on_hung = on_hung
        self._hung = HungFunctions(slots, kill_after_s)
        self._slots = self._free = slots
        self._name = f"{socket.gethostname()[:100]}-{os.getpid()}-{os.urandom(4).hex()}"
        self._wants = {
            "worker": self._name,
            "pools": sorted({pool for pool, _ in self._steps}),
            "steps": sorted({name for _, name in self._steps}),
            "has_key": cipher is not None,
        }
        self._lock = threading.RLock()
        self._has_room = threading.Condition(self._lock)
        self._has_jobs = threading.Condition(self._lock)
        self._has_stops = threading.Condition(self._lock)
        self._has_beats = threading.Event()
        self._jobs: dict[str, Job] = {}
        self._queue: SimpleQueue[Job | None] = SimpleQueue()
        self._threads: dict[threading.Thread, Connection] = {}
        self._shared = SharedLoop(slots)
        self._loop = self._shared.loop
        self._is_loop_hung = False
        self._is_traced = has_provider()
        self._is_closing = self._is_closed = False

    def start(self) -> None:
        """Begin to poll."""
        install_value_diagnostics()
        threading.Thread(target=self._shared.run, name="fusee-work-loop", daemon=True).start()
        threading.Thread(target=self._watch, name="fusee-work-watch", daemon=True).start()
        for work in (self._poll, self._renew, self._send_beats, *[self._fill_slot] * self._slots):
            connection = Connection(self._api)
            run = partial(self._guarded, work, connection)
            self._threads[threading.Thread(target=run, name="fusee-work", daemon=True)] = connection
        for thread in self._threads:
            thread.start()

    def close(self, drain_s: float) -> None:
        """Take no more attempts, and let the running ones end. Give back those that do not."""
        with self._lock:
            self._is_closing = True
            self._has_room.notify_all()
            for job in self._jobs.values():
                job.announce_closing()
        poller, ending = next(iter(self._threads)), {"worker": self._name, "closing": True}
        with self._brief_connection() as connection:
            while poller.is_alive() and connection.post("poll", ending):
                poller.join(PAUSE_S_MIN)  # Its poll may not have arrived yet.
        self._threads[poller].end()
        if not self._wait_idle(drain_s):
            for job in self._live_jobs():
                how = "has no answer to its outcome" if job.has_ended else "was cut off by closing"
                LOGGER.diagnose("step-cut-off", "step %s %s; it may run again", job.key, how)
                job.request_stop("shutdown")
            if not self._wait_idle(UNWIND_S):
                self._give_back()
        with self._lock:
            self._is_closed = True
            self._has_jobs.notify_all()
            self._has_stops.notify_all()
        self._has_beats.set()
        for connection in self._threads.values():
            connection.end()
            self._queue.put(None)
        self._shared.stop()
        until_s = time.monotonic() + UNWIND_S
        for thread in self._threads:
            thread.join(max(0.0, until_s - time.monotonic()))

    @property
    def has_functions(self) -> bool:
        """Whether a function still runs, or a call that one has left in a thread."""
        with self._lock:
            is_running = not all(job.has_ended for job in self._jobs.values())
        return is_running or bool(self._shared.thread_calls)

    def _wait_idle(self, timeout_s: float) -> bool:
        with self._lock:
            return self._has_room.wait_for(lambda: not self._live_jobs(), timeout_s)

    def _live_jobs(self) -> list[Job]:
        """Return the attempts that are not hung, and not on a loop that a hung one blocks."""
        with self._lock:
            return [
                job
                for job in self._jobs.values()
                if job not in self._hung.jobs and not (self._is_loop_hung and job.is_on_loop)
            ]

    def _give_back(self) -> None:
        """Have the remaining attempts offered again at once, and not after a lease period."""
        with self._brief_connection() as connection:
            for job in self._live_jobs():
                if not job.has_ended:
                    job.saw_stop = True
                    stopped = StepCancelled(f"step {job.key} was cut off: its step worker closed")
                    outcome = job.field("outcome", outcome_of(job, error=stopped))
                    connection.post("finish", {"worker": self._name, **outcome})

    @contextmanager
    def _brief_connection(self) -> Generator[Connection]:
        """Yield a connection that gives up soon, and ignore a refusal: the process is ending."""
        connection = Connection(self._api)
        timer = threading.Timer(UNWIND_S, connection.end)
        timer.start()
        try:
            with suppress(FuseeError):
                yield connection
        finally:
            timer.cancel()
            connection.close()

    # ------------------------------------------------------------ threads

    def _guarded(self, work: Callable[[Connection], None], connection: Connection) -> None:
        try:
            work(connection)
        except Exception as error:
            self._on_failure(error)
        finally:
            connection.close()

    def _poll(self, connection: Connection) -> None:
        if connection.post("poll", {**self._wants, "slots": 1, "closing": True}):  # It never waits.
            self._loop.call_soon_threadsafe(self._on_ready)
        while True:
            with self._lock:
                self._has_room.wait_for(
                    lambda: (self._free and not self._hung.is_pausing) or self._is_closing
                )
                if self._is_closing:
                    return
                slots, self._free = self._free, 0
            jobs = self._take(connection.post("poll", self._asking(slots)))
            with self._lock:
                self._free += slots - len(jobs)
            for job in jobs:
                self._queue.put(job)

    def _renew(self, connection: Connection) -> None:
        while True:
            with self._lock:
                self._has_jobs.wait_for(lambda: self._jobs or self._is_closed)
                if self._is_closed:
                    return
                running = list(self._jobs)
                # With its pools, the answer says whether attempts wait for a slot.
                is_full = self._hung.is_watching and len(running) >= self._slots
            wants = self._asking(0) if is_full else {"worker": self._name}
            self._take(connection.post("poll", {**wants, "running": running}))

    def _send_beats(self, connection: Connection) -> None:
        """Send each heartbeat at once, unless the attempt has just sent one."""
        wait_s: float | None = None
        while not self._is_closed:
            self._has_beats.wait(wait_s)
            self._has_beats.clear()
            for job in list(self._jobs.values()):
                if job.has_beaten and time.monotonic() >= job.beat_at_s:
                    job.has_beaten = False
                    job.beat_at_s = time.monotonic() + job.beat_interval_s
                    body = {"worker": self._name, **job.field("details", job.sent_details)}
                    try:
                        self._take(connection.post("heartbeat", body))
                    except EncodeError as error:
                        LOGGER.diagnose(
                            "unreadable-step-report",
                            "a heartbeat of step %s is dropped: %s",
                            job.key,
                            error,
                        )
            due_s = [job.beat_at_s for job in list(self._jobs.values()) if job.has_beaten]
            wait_s = max(0.0, min(due_s) - time.monotonic()) if due_s else None

    def _watch(self) -> None:
        """Report the functions that do not stop, until only a restart is left to do (RP-11)."""
        hung = self._hung
        with self._lock:
            while not self._is_closed:
                now_s = time.monotonic()
                blocker = self._shared.blocking_step(now_s, hung.kill_after_s)
                if any(job.is_on_loop and job is not blocker for job in self._jobs.values()):
                    hung.note_need([blocker], now_s)
                hung.note_need(self._shared.excess_calls(), now_s)
                hung.check(now_s, self._live_jobs())
                self._is_loop_hung = blocker in hung.jobs
                self._has_room.notify_all()
                if hung.jobs and not (self._live_jobs() or self._is_closing):
                    self._is_closing = True
                    self._on_hung()
                self._has_stops.wait(hung.period_s if hung.is_watching else None)

    def _fill_slot(self, connection: Connection) -> None:
        while (job := self._queue.get()) is not None:
            while job is not None:
                items = ItemSender(partial(self._write, connection, job), job.send_details)
                job.items = items
                outcome = Context().run(self._run, job)
                if items.close():
                    outcome = with_items(job, outcome)
                job = self._finish(connection, job, outcome)
            with self._lock:
                self._free += 1
                self._has_room.notify_all()

    def _take(self, answer: Answer | None) -> list[Job]:
        """Stop the attempts that an answer names, and register its new ones."""
        if answer is None:
            return []
        jobs = [self._job_of(given) for given in answer.attempts]
        with self._lock:
            self._jobs.update((job.token, job) for job in jobs)
            if jobs:
                self._has_jobs.notify()
            for token in answer.stop:
                if token in self._jobs:
                    is_refused, is_harmless = token in answer.ended, token in answer.harmless
                    self._stop(self._jobs[token], is_refused=is_refused, is_harmless=is_harmless)
        return jobs

    def _stop(self, job: Job, *, is_refused: bool = False, is_harmless: bool = False) -> None:
        """Ask a function to stop, and watch it. With `is_refused`, its outcome cannot count."""
        with self._lock:
            job.request_stop("cancelled")
            self._expect_end(job, is_refused=is_refused, is_harmless=is_harmless)

    def _expect_end(self, job: Watched, *, is_refused: bool, is_harmless: bool = False) -> None:
        with self._lock:
            if self._hung.watch(
                job, time.monotonic(), is_refused=is_refused, is_harmless=is_harmless
            ):
                self._has_stops.notify()

    def _job_of(self, given: GivenAttempt) -> Job:
        token, on_beat = given.token, self._has_beats.set
        try:
            return Job.of(token, given.encrypted or bytes(given.call), self._cipher, on_beat)
        except KeyMissing as error:  # Give it back: a lapsed lease would count against the step.
            self._is_closing = True
            self._on_failure(error)
            return Job(token, StepCall("", "", token, 0), None, on_beat)

    # ------------------------------------------------------------ one attempt

    def _run(self, job: Job) -> bytes:
        """Call the function of an attempt, and return its outcome."""
        if self._is_closing or job.is_stop_requested:
            return GIVEN_BACK
        call = job.call
        if (spec := self._steps.get((call.pool, call.step))) is None:
            return self._decline(call)
        if isinstance(spec, ForeignStep):
            return spec.run(job)
        enter(job, is_traced=self._is_traced)
        begun = call_function(job, spec, self._interceptors)
        if isinstance(begun, bytes):
            return begun
        try:
            ended = asyncio.run_coroutine_threadsafe(self._await(job, begun), self._loop).result()
        except BaseException as error:  # The loop has been closed.
            ended = None, error
        return outcome_with(job, spec, *ended)

    def _decline(self, call: StepCall) -> bytes:
        """Give back a step that is in another pool here. A poll lists pools and names apart."""
        text = "step '%s' is not in pool '%s' here, so it waits for a step worker that has it"
        LOGGER.diagnose("step-not-in-pool", text, call.step, call.pool, subject=call.step)
        self._declined[call.step] = time.monotonic() + DECLINED_S
        time.sleep(PAUSE_S_MIN)  # A poll that is already waiting may get it again.
        return GIVEN_BACK

    def _asking(self, slots: int) -> dict[str, Any]:
        """Return the fields of a poll. A declined step is old, so it would keep others waiting."""
        wants = {**self._wants, "slots": slots}
        if self._declined:
            now_s = time.monotonic()
            names = {name for _, name in self._steps if self._declined.get(name, now_s) <= now_s}
            wants["steps"] = sorted(names) or wants["steps"]  # An empty list would mean all.
        return wants

    async def _await(self, job: Job, awaitable: Awaitable[Any]) -> tuple[Any, BaseException | None]:
        try:
            return await await_function(job, awaitable)
        finally:
            for call in self._shared.abandon_threads(job) if job.is_stop_requested else ():
                self._expect_end(call, is_refused=True)

    def _write(self, connection: Connection, job: Job, document: bytes) -> bool:
        """Send a write until it is decided, and return whether it is recorded."""
        body = {"worker": self._name, **job.field("items", document)}
        try:
            while (answer := connection.post("write", body)) is not None:
                self._take(answer)
                if answer.status == "recorded":
                    return True
                if answer.status != "pending":
                    break
        except ConfigError as error:
            self._on_failure(error)
        self._stop(job)
        return False

    def _finish(self, connection: Connection, job: Job, outcome: bytes) -> Job | None:
        """Send an outcome until it is decided, and return the next attempt for this slot."""
        job.has_ended = True
        while True:
            wants = self._asking(0 if self._is_closing or self._hung.is_pausing else 1)
            try:
                answer = connection.post("finish", {**wants, **job.field("outcome", outcome)})
            except EncodeError as error:  # It is too large, or nested too deeply.
                if outcome == (outcome := unrecorded(job, error)):
                    raise
                continue
            following = self._take(answer)
            if answer is None or answer.status != "pending":
                break
        with self._lock:
            del self._jobs[job.token]
        return following[0] if following else None
