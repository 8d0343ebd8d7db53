"""A bounded pool of step processes, for steps with `process=True` (ST-11, ST-12).

A worker is a new interpreter, never a fork: it inherits no thread, lock, socket or file of the
engine. Workers are reused. They start when a local step first needs them, or ahead of the steps
of a pool (RP-30). Each call is driven by a thread that blocks on the worker's pipes, so the pool
needs nothing from the event loop but timers.
`fusee.executor.worker` is the program that the workers run.
"""

import os
import pickle
import pkgutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import Context
from functools import partial
from math import inf
from typing import Any, BinaryIO, Protocol
lazy import asyncio

from fusee.base.errors import DecodeError, EncodeError, StepCancelled
from fusee.base.exceptions import add_note
from fusee.base.logging import logger
from fusee.executor import worker as step_worker
from fusee.executor.attempt import MayNotAct
from fusee.executor.unstorable import unstorable_text
from fusee.executor.worker import (
    CLOSING,
    ENDED,
    MAIN_ALIAS,
    NUMBER_BYTES,
    REASONS,
    Load,
    WorkerCall,
    WorkerHeartbeat,
    WorkerItem,
    WorkerReply,
)
from fusee.io.host import fork
from fusee.io.host.cpus import usable_cpus
from fusee.io.host.thread_pool import OnResult, StepThreads
from fusee.io.host.wakeup import wake_loop
from fusee.values.failure.encode import decode_failure
from fusee.values.failure.recorded import repr_of
lazy from fusee.sdk.current import CancelReason, FullBuffer
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.sdk.step import StepSpec

LOGGER = logger("fusee")
FRAMEWORKS: dict[str, Callable[[], Callable[[], object]]] = {}
"""By a framework's name, what returns the picklable function that sets it up in a new worker."""
KILL_AFTER_S = 2.0
"""How long a function that timed out or was cancelled has to return before its worker is killed."""
REAP_S = 1.0
"""How long to wait for a killed worker to disappear."""
RESTART_S_MIN, RESTART_S_MAX = 0.5, 30.0
"""The pause after a worker could not be prepared. It doubles while that keeps failing."""
_PROGRAM = (
    "import sys; fds = map(int, sys.argv[1:4]); sys.path[:] = sys.argv[4:];"
    " from fusee.executor.worker import serve; serve(*fds)"
)


class ProcessStep(Protocol):
    """An attempt for a step process: one of the engine's own, or one of a pool that it serves."""

    spec: StepSpec
    is_stop_requested: bool
    is_closing: bool
    saw_stop: bool
    deadline: float | None

    @property
    def stop_reason(self) -> CancelReason:
        """Why the function was asked to stop."""
        ...

    @property
    def key(self) -> str:
        """See `StepContext.key`."""
        ...

    @property
    def attempt(self) -> int:
        """See `StepContext.attempt`."""
        ...

    @property
    def name(self) -> str:
        """See `StepContext.name`."""
        ...

    @property
    def workflow(self) -> str:
        """See `StepContext.workflow`."""
        ...

    @property
    def is_over(self) -> bool:
        """Whether the attempt has ended although its function runs, so that it takes no items."""
        ...

    def apply(self, function: Callable[..., Any]) -> Any:
        """Call a function with the step's arguments."""
        ...

    def process_fields(self) -> tuple[bytes, float | None, str, bytes]:
        """Return the details, the heartbeat timeout, the name and the headers of a `WorkerCall`."""
        ...

    def take_heartbeat(self, payload: bytes) -> None:
        """Note a heartbeat with its encoded details."""
        ...

    def write_item(self, name: str, payload: bytes) -> FullBuffer | None:
        """See `RunningStep.write_item`."""
        ...


class ProcessSettings(Protocol):
    """The fields of `EngineConfig` that apply to every step process of an engine."""

    @property
    def step_processes(self) -> int | None:
        """How many workers there may be."""
        ...

    @property
    def step_process_calls(self) -> int | None:
        """After how many calls a worker is replaced."""
        ...

    @property
    def step_process_setup(self) -> str | Callable[[], object] | None:
        """The function that a new worker calls first, or its name."""
        ...


class Worker:
    """One step process. `request` blocks; any thread may call `ask_to_stop` and `kill`."""

    def __init__(self) -> None:
        """Start the process. Raises OSError if the system refuses."""
        self.calls = 0
        self._process, requests_fd, replies_fd, self._stops_fd = _spawn()
        self._requests: BinaryIO = os.fdopen(requests_fd, "wb")
        self._replies: BinaryIO = os.fdopen(replies_fd, "rb")
        self._lock = threading.Lock()
        """Keeps `close` from releasing the process ID and a pipe while another thread uses them."""
        self._is_closed = False
        self.is_alive = True
        """False once the process was killed or found dead: it must not get another request."""
        self.lacks_framework = False
        """True if it replaces a worker in which a framework could not be set up."""
        self.preloaded = 0
        """How many of its pool's `preload` functions it has imported."""

    @property
    def has_exited(self) -> bool:
        """Whether the process has ended. This does not release its ID, which `kill` still uses."""
        try:
            flags = os.WEXITED | os.WNOHANG | os.WNOWAIT
            return os.waitid(os.P_PID, self._process.pid, flags) is not None
        except ChildProcessError:
            return True

    def request(self, message: Load | WorkerCall, attempt: ProcessStep | None) -> WorkerReply:
        """Send a request and wait for its reply. Raises `ChildProcessError` if the worker dies."""
        try:
            step_worker.send(self._requests, message)
            reply: WorkerReply | WorkerHeartbeat | WorkerItem = pickle.load(self._replies)
            while not isinstance(reply, WorkerReply):
                assert attempt is not None, "only a call sends heartbeats and items"
                if isinstance(reply, WorkerHeartbeat):
                    attempt.take_heartbeat(reply.details)
                else:
                    self._write(attempt, reply)
                reply = pickle.load(self._replies)
        except OSError, EOFError, ValueError, pickle.UnpicklingError:
            self.close()
            raise ChildProcessError(f"the step process {self._how_it_ended()}") from None
        return reply

    def _write(self, attempt: ProcessStep, item: WorkerItem) -> None:
        try:
            if (full := attempt.write_item(item.stream, item.payload)) is not None:
                full.wait_sync()
        except StepCancelled:
            self.ask_to_stop(ENDED | REASONS[attempt.stop_reason])

    def _how_it_ended(self) -> str:
        code = self._process.returncode
        if code is None or code >= 0:
            return f"exited with code {code} before the step ended"
        hint = "; the system may be out of memory" if -code == signal.SIGKILL else ""
        return f"was ended by signal {-code} ({signal.strsignal(-code)}){hint}"

    def ask_to_stop(self, flag: int) -> None:
        """Let the current call see `current_step().cancelled`, or what `flag` says."""
        with self._lock, suppress(OSError):
            if not self._is_closed:
                os.write(self._stops_fd, (self.calls | flag).to_bytes(NUMBER_BYTES))

    def kill(self) -> None:
        """Kill the process and those that it has started. A request under way then fails."""
        self.is_alive = False
        with self._lock, suppress(ProcessLookupError, PermissionError):
            if not self._is_closed:
                os.killpg(self._process.pid, signal.SIGKILL)

    def close(self) -> None:
        """Kill the process, wait for it and close the pipes. Idempotent."""
        self.kill()
        with self._lock:
            if self._is_closed:
                return
            self._is_closed = True
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(REAP_S)
        for fd in (self._requests.fileno(), self._replies.fileno(), self._stops_fd):
            fork.forget(fd)
        os.close(self._stops_fd)
        self._replies.close()
        with suppress(OSError):  # A request may be left in its buffer.
            self._requests.close()


def _spawn() -> tuple[subprocess.Popen[bytes], int, int, int]:
    """Start a worker; return it with this side's ends of the request, reply and stop pipes."""
    ours: list[int] = []
    theirs: list[int] = []
    try:
        for we_write in (True, False, True):
            read_fd, write_fd = os.pipe()
            ours.append(write_fd if we_write else read_fd)
            theirs.append(read_fd if we_write else write_fd)
        # In a session of its own, Ctrl-C at the terminal reaches only the engine.
        process = subprocess.Popen(
            [sys.executable, "-c", _PROGRAM, *map(str, theirs), *map(str, sys.path)],
            stdin=subprocess.DEVNULL,
            pass_fds=theirs,
            start_new_session=True,
        )
    except BaseException:
        for fd in ours:
            os.close(fd)
        raise
    finally:
        for fd in theirs:
            os.close(fd)
    for fd in ours:
        fork.keep_from_children(fd)
    requests_fd, replies_fd, stops_fd = ours
    os.set_blocking(stops_fd, False)
    return process, requests_fd, replies_fd, stops_fd


class _Use:
    """Occupies one worker: to prepare it, or for an attempt."""

    def __init__(self, worker: Worker | None) -> None:
        self.worker = worker
        self.was_killed = False


class _Job(_Use):
    """One attempt in the pool."""

    def __init__(
        self,
        worker: Worker | None,
        attempt: ProcessStep,
        may_call: Callable[[], bool],
        on_start: Callable[[], None] | None,
        on_done: OnResult,
    ) -> None:
        super().__init__(worker)
        self.attempt = attempt
        self.may_call = may_call
        self.on_start = on_start
        self.on_done = on_done
        self.is_called = False
        self.kill_timer: asyncio.TimerHandle | None = None


class ProcessPool:
    """Runs attempts in step processes. An engine has one, for its own steps and those it serves."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        workers_max: int | None,
        interceptors: InterceptorChain | None,
        settings: ProcessSettings,
    ) -> None:
        """Use it on `loop`. `workers_max` of None is one worker for each usable CPU."""
        # Classes of the main module come back from a worker under this name.
        sys.modules.setdefault(MAIN_ALIAS, sys.modules["__main__"])
        self._loop = loop
        self._workers_max = workers_max or usable_cpus()
        self._interceptors = interceptors
        self._calls_max = settings.step_process_calls or inf
        self._setup = settings.step_process_setup
        self._threads = StepThreads(self._workers_max, wake_loop(loop))
        self._jobs: dict[ProcessStep, _Job] = {}
        self.reserved = 0
        """How many workers have been promised to attempts that are not submitted yet."""
        self.on_room: list[Callable[[], None]] = []
        """Each is called when a worker has become free or ready, or another may be started."""
        self._idle: list[Worker] = []
        self._preparing: set[_Use] = set()
        self._preloads: list[Callable[..., Any]] = []
        self._restart_s = RESTART_S_MIN
        self._restart_timer: asyncio.TimerHandle | None = None
        self._generation = fork.generation
        self._is_closed = False

    @property
    def has_room(self) -> bool:
        """Whether another attempt may be submitted."""
        return self._room > 0

    @property
    def _room(self) -> int:
        return self._workers_max - len(self._jobs) - self.reserved - len(self._preparing)

    def preload(self, functions: Iterable[Callable[..., Any]]) -> None:
        """Count a worker as ready only once it has imported these step functions."""
        self._preloads.extend(functions)

    def prepare(self, count: int) -> int:
        """Begin to make `count` workers ready, within the bound. Return how many are ready now."""
        if self._is_closed:
            return 0
        for worker in [worker for worker in self._idle if worker.has_exited]:
            self._idle.remove(worker)
            worker.close()
        self._idle.sort(key=lambda worker: worker.preloaded)  # `submit` takes the last one.
        ready = sum(worker.preloaded == len(self._preloads) for worker in self._idle)
        while self._restart_timer is None and ready < min(count - len(self._preparing), self._room):
            use = _Use(self._idle.pop(0) if len(self._idle) > ready else None)
            self._preparing.add(use)
            work = partial(self._prepare, use, list(self._preloads))
            self._threads.submit(work, Context(), partial(self._prepared, use))
        return min(ready, self._room)

    def submit(
        self,
        attempt: ProcessStep,
        on_done: OnResult,
        on_start: Callable[[], None] | None = None,
        may_call: Callable[[], bool] = lambda: True,
    ) -> None:
        """Run an attempt. `on_start` is called once a worker has loaded the function.

        `may_call` is asked in a thread, immediately before the function is called (E-2).
        """
        assert self.has_room, "the caller bounds it"
        worker = self._idle.pop() if self._idle else None
        job = self._jobs[attempt] = _Job(worker, attempt, may_call, on_start, on_done)
        self._threads.submit(partial(self._load, job), Context(), partial(self._loaded, job))

    def stop(self, attempt: ProcessStep, *, kills: bool) -> None:
        """Pass a request to stop on to a worker. With `kills`, kill it if it does not comply."""
        job = self._jobs.get(attempt)
        if job is None:
            return
        if job.is_called and job.worker is not None:
            job.worker.ask_to_stop(REASONS[attempt.stop_reason] | (ENDED if attempt.is_over else 0))
        if kills and job.kill_timer is None:
            job.kill_timer = self._loop.call_later(KILL_AFTER_S, self._kill, job)

    def announce_closing(self, attempt: ProcessStep) -> None:
        """Tell the worker of an attempt that the engine is closing, if the function is called."""
        job = self._jobs.get(attempt)
        if job is not None and job.is_called and job.worker is not None:
            job.worker.ask_to_stop(CLOSING)

    def close(self) -> None:
        """Kill all workers. No callback is called afterwards. Idempotent."""
        if self._is_closed or fork.generation != self._generation:
            return  # The workers of a forked child's parent are not its own.
        self._is_closed = True
        self._threads.close()
        if self._restart_timer is not None:
            self._restart_timer.cancel()
        workers = self._idle + [use.worker for use in self._preparing if use.worker is not None]
        for job in self._jobs.values():
            if job.kill_timer is not None:
                job.kill_timer.cancel()
            if job.worker is not None:
                workers.append(job.worker)
        for worker in workers:
            worker.kill()  # All of them first, so that they end side by side.
        for worker in workers:
            worker.close()
        self._idle.clear()
        self._jobs.clear()

    def _prepared(self, use: _Use, _: object, error: BaseException | None) -> None:
        self._preparing.remove(use)
        if error is None:
            assert use.worker is not None, "it has replied"
            self._idle.append(use.worker)
            self._restart_s = RESTART_S_MIN
        elif use.worker is not None:
            use.worker.close()
        if error is not None and self._restart_timer is None:
            text = "a step process for a pool has failed to start; the next starts in %g s"
            LOGGER.error(text, self._restart_s, exc_info=error)
            self._restart_timer = self._loop.call_later(self._restart_s, self._allow_restart)
            self._restart_s = min(2 * self._restart_s, RESTART_S_MAX)
        self._announce_room()

    def _allow_restart(self) -> None:
        self._restart_timer = None
        self._announce_room()

    def _announce_room(self) -> None:
        for on_room in self.on_room:
            on_room()

    def _kill(self, job: _Job) -> None:
        job.was_killed = True
        if job.worker is not None:
            job.worker.kill()

    def _loaded(self, job: _Job, reply: WorkerReply | None, error: BaseException | None) -> None:
        if reply is None or reply.failure or job.attempt.is_stop_requested:
            self._ended(job, reply, error)
            return
        assert job.worker is not None, "a worker has replied"
        job.worker.calls += 1
        job.is_called = True
        if job.attempt.is_closing:
            job.worker.ask_to_stop(CLOSING)
        if job.on_start is not None:
            job.on_start()
        self._threads.submit(partial(self._call, job), Context(), partial(self._ended, job))

    def _ended(self, job: _Job, reply: WorkerReply | None, error: BaseException | None) -> None:
        attempt, worker = job.attempt, job.worker
        del self._jobs[attempt]
        if job.kill_timer is not None:
            job.kill_timer.cancel()
        if worker is not None and worker.is_alive:
            self._idle.append(worker)
        elif worker is not None:
            worker.close()
        value = None
        # A worker that is gone cannot say what its function saw.
        was_refused, attempt.saw_stop = attempt.saw_stop, attempt.is_stop_requested
        if attempt.is_stop_requested and (not job.is_called or (job.was_killed and reply is None)):
            error = StepCancelled(f"step '{attempt.name}' was cancelled before it ran to its end")
        elif reply is not None:
            attempt.saw_stop = reply.saw_stop
            value, error = _read(reply, attempt.name)
        attempt.saw_stop |= was_refused  # The function may not know that an item was dropped.
        job.on_done(value, error)
        self._announce_room()

    # ------------------------------------------------------------ in the threads

    def _prepare(self, use: _Use, functions: list[Callable[..., Any]]) -> None:
        worker = use.worker or self._new_worker(use)
        for function in functions[worker.preloaded :]:
            with suppress(EncodeError):  # Each attempt reports that, and an import that fails.
                worker.request(_load_request(self._intercepted(function)), None)
        worker.preloaded = len(functions)

    def _intercepted(self, function: Callable[..., Any]) -> Callable[..., Any]:
        chain = self._interceptors
        return function if chain is None else chain.around_process_step(function)

    def _load(self, job: _Job) -> WorkerReply:
        load = job.attempt.apply(partial(_load_request, self._intercepted(job.attempt.spec.fn)))
        if job.worker is not None:
            with suppress(ChildProcessError):  # It died while it was idle: no fault of this step.
                return self._request(job, load)
        self._new_worker(job)
        return self._request(job, load)

    def _new_worker(self, job: _Use) -> Worker:
        self._start_worker(job)
        self._set_up_frameworks(job)
        self._set_up_application(job)
        assert job.worker is not None, "it was started for this job"
        return job.worker

    def _start_worker(self, job: _Use) -> Worker:
        if job.worker is not None:
            job.worker.close()
        worker = job.worker = Worker()
        if self._is_closed or job.was_killed:
            worker.close()
        return worker

    def _set_up_frameworks(self, job: _Use) -> None:
        """If a framework fails, take a clean worker, because the step may not need it (ST-15)."""
        for name, prepare in FRAMEWORKS.items():
            try:
                self._set_up(job, _load_request(prepare())._replace(setup="framework"))
            except BaseException as error:
                if self._is_closed or job.was_killed:
                    raise
                text = "a step process runs without %s, whose setup has failed there: %s"
                LOGGER.error(text, name, repr_of(error))
                self._start_worker(job).lacks_framework = True
                return

    def _set_up_application(self, job: _Use) -> None:
        if (setup := self._setup) is None:
            return
        try:
            function = partial(_call_by_name, setup) if isinstance(setup, str) else setup
            self._set_up(job, _load_request(function)._replace(setup="application"))
        except BaseException as error:
            assert job.worker is not None, "it was started for this job"
            job.worker.close()  # The next attempt tries the setup again.
            add_note(error, f"raised by step_process_setup={setup!r} in a new step process")
            raise

    def _set_up(self, job: _Use, load: Load) -> None:
        if failure := self._request(job, load).failure:
            raise decode_failure(failure)

    def _request(self, job: _Use, message: Load | WorkerCall) -> WorkerReply:
        """Send a request, and end the worker if it must not take another attempt (ST-16)."""
        worker = job.worker
        assert worker is not None, "the job has taken or started one"
        reply = worker.request(message, job.attempt if isinstance(job, _Job) else None)
        is_used_up = isinstance(message, WorkerCall) and worker.calls >= self._calls_max
        if is_used_up or (reply.failure and worker.lacks_framework):
            worker.close()  # In this thread, because a large process takes a while to end.
        return reply

    def _call(self, job: _Job) -> WorkerReply:
        attempt, worker = job.attempt, job.worker
        assert worker is not None, "it has loaded the function"
        if not job.may_call():
            raise MayNotAct
        fields = attempt.key, attempt.attempt, attempt.deadline, attempt.workflow
        return self._request(job, WorkerCall(worker.calls, *fields, *attempt.process_fields()))


def _call_by_name(name: str) -> None:
    """Import and call the function "MODULE:ATTR"; in a worker."""
    pkgutil.resolve_name(name)()


def _load_request(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Load:
    try:
        call = pickle.dumps(partial(function, *args, **kwargs))
    except Exception as error:
        raise EncodeError(
            f"a step with process=True cannot be sent to a step process: {repr_of(error)}; define"
            " the function and the classes of its arguments at the top level of a module"
        ) from error
    main = sys.modules["__main__"]
    spec = getattr(main, "__spec__", None)
    main_module = None if spec is None or spec.name == "__main__" else spec.name
    return Load(call, sys.argv, main_module, getattr(main, "__file__", None))


def _read(reply: WorkerReply, step: str) -> tuple[Any, BaseException | None]:
    """Return what the function returned, or what it raised."""
    if reply.failure:
        return None, decode_failure(reply.failure)
    try:
        return pickle.loads(reply.value), None
    except Exception as error:
        return None, DecodeError(unstorable_text(step, f"it cannot be read: {repr_of(error)}"))
