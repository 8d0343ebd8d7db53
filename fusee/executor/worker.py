"""The program of a step process, and the messages that it exchanges with its engine.

    engine                              worker
    Load(pickled setup function)     ─> calls it, if it is new ─> Reply
    Load(pickled function and input) ─> imports what it needs  ─> Reply
    Call(key, attempt, deadline)     ─> calls the function     ─> Heartbeats and items, Reply

Loading is separate so that the step's timeout and the check of the right to act (E-2) come after
the imports. A second pipe carries requests to stop, and its end tells the worker that the engine's
process is gone. `fusee.executor.process_pool` is the other side. Both ends belong to one program,
so they may use pickle; nothing here is stored or sent to another machine.
"""

import fcntl
import io
import os
import pickle
import runpy
import signal
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from threading import Lock, Thread, Timer
from types import ModuleType
from typing import Any, BinaryIO, Literal, NamedTuple

from fusee.api.run_options import read_only_headers
from fusee.base.errors import EncodeError
from fusee.base.exceptions import add_note
from fusee.executor.attempt import ObservedStep, refused_write
from fusee.executor.timeouts import CHECKS_PER_TIMEOUT
from fusee.executor.unstorable import unstorable_text
from fusee.io.host.fork import keep_from_children
from fusee.io.host.signals import STOP_SIGNALS, reset_stop_signals_in_children
from fusee.sdk.current import CURRENT, CancelReason, decode_details, encode_details
from fusee.values.failure.encode import encode_failure
from fusee.values.failure.recorded import repr_of

MAIN_ALIAS = "__mp_main__"
"""The name of the application's main module in a worker. `multiprocessing` uses the same one."""
NUMBER_BYTES = 8
CLOSING = 1 << (8 * NUMBER_BYTES - 1)
"""Added to the number of a request to stop if it only says that the engine is closing."""
ENDED = CLOSING >> 1
"""Added to it if the attempt has ended, so that the function can write no more items."""
REASONS: dict[CancelReason, int] = {"timeout": ENDED >> 1, "shutdown": ENDED >> 2, "cancelled": 0}
"""One of these is added to say why the function should stop."""
_NUMBER_MASK = (ENDED >> 2) - 1
SEND_INTERVAL_S_MAX = 0.1
"""A worker sends the heartbeats of a call at this interval, or a shorter one if needed."""
_PR_SET_PDEATHSIG = 1

is_importing_main = False
"""True in a worker while it imports the application's main module, or sets a framework up."""


class Load(NamedTuple):
    """Get ready to call a function."""

    call: bytes
    """The function with its arguments, pickled."""
    argv: list[str]
    main_module: str | None
    """The name under which `python -m` ran the main module."""
    main_file: str | None
    setup: Literal["", "framework", "application"] = ""
    """Whose function it is, if it sets a new worker up. The worker calls such a one at once."""


class WorkerCall(NamedTuple):
    """Call the function that was loaded last."""

    number: int
    """Counts the calls of one worker. A request to stop names it."""
    key: str
    attempt: int
    deadline: float | None
    workflow: str
    details: bytes
    heartbeat_s: float | None
    name: str
    headers: bytes


class WorkerHeartbeat(NamedTuple):
    """The running function has sent one or more heartbeats."""

    details: bytes


class WorkerItem(NamedTuple):
    """The running function has written an item."""

    stream: str
    payload: bytes


class WorkerReply(NamedTuple):
    """The answer to either request."""

    value: bytes = b""
    """What the function returned, pickled."""
    failure: bytes = b""
    """What was raised, as the journal records it: many exceptions do not survive pickle."""
    saw_stop: bool = False


def send(
    pipe: BinaryIO, message: Load | WorkerCall | WorkerHeartbeat | WorkerItem | WorkerReply
) -> None:
    """Write one message."""
    pickle.dump(message, pipe)
    pipe.flush()


class _StopRequests:
    """Reads requests to stop in a thread, and ends the process when their pipe closes."""

    def __init__(self, fd: int) -> None:
        self.number = 0
        """The last call that was asked to stop."""
        self.reason: CancelReason = "cancelled"
        self.ended_number = 0
        """The last call whose attempt has ended."""
        self._closing_number = 0
        self._current: tuple[int, ObservedStep] | None = None
        Thread(target=self._read, args=(fd,), name="fusee-stop-requests", daemon=True).start()

    def attach(self, number: int, step: ObservedStep) -> None:
        """Set the current call. The news that the engine is closing may have overtaken it."""
        self._current = (number, step)
        self._announce_closing()

    def _announce_closing(self) -> None:
        current = self._current
        if current is not None and current[0] == self._closing_number:
            current[1].announce_closing()

    def _read(self, fd: int) -> None:
        while data := os.read(fd, NUMBER_BYTES):
            request = int.from_bytes(data)
            number = request & _NUMBER_MASK
            if request & CLOSING:
                self._closing_number = number
                self._announce_closing()
                continue
            if number != self.number:
                self.reason = next(one for one, flag in REASONS.items() if request & flag == flag)
            if request & ENDED:
                self.ended_number = number
            self.number = number
        _end_group()


class _Sender:
    """Sends the items and heartbeats of one call, and combines heartbeats that come too fast."""

    def __init__(self, pipe: BinaryIO, heartbeat_s: float | None) -> None:
        self._pipe = pipe
        self._interval_s = SEND_INTERVAL_S_MAX
        if heartbeat_s:
            self._interval_s = min(self._interval_s, heartbeat_s / CHECKS_PER_TIMEOUT)
        self._pid = os.getpid()
        self._lock = Lock()
        self._unsent: bytes | None = None
        self._next_send_s = 0.0
        self._timer: Timer | None = None
        self._is_closed = False

    def add_item(self, item: WorkerItem) -> bool:
        """Send an item, unless the call has ended. The pipe blocks while the log is behind."""
        if os.getpid() != self._pid:
            raise RuntimeError("a process that a step has forked cannot write to a stream")
        with self._lock:
            if not self._is_closed:
                send(self._pipe, item)
            return not self._is_closed

    def add_heartbeat(self, details: bytes) -> None:
        """Send a heartbeat now, or at the end of the current interval."""
        if os.getpid() != self._pid:
            return  # A process that the function has forked does not have the pipe.
        with self._lock:
            if self._is_closed:
                return  # A thread has outlived the call.
            self._unsent = details or self._unsent or b""
            wait_s = self._next_send_s - time.monotonic()
            if wait_s <= 0:
                self._send()
            elif self._timer is None:
                self._timer = Timer(wait_s, self._on_timer)
                self._timer.daemon = True
                self._timer.start()

    def close(self) -> None:
        """Send what is left. The pipe is then free for the reply."""
        with self._lock:
            self._is_closed = True
            if self._timer is not None:
                self._timer.cancel()
            self._send()

    def _on_timer(self) -> None:
        with self._lock:
            self._timer = None
            self._send()

    def _send(self) -> None:
        if self._unsent is not None:
            details, self._unsent = self._unsent, None
            self._next_send_s = time.monotonic() + self._interval_s
            with suppress(BrokenPipeError):  # The engine is gone, so this process is about to end.
                send(self._pipe, WorkerHeartbeat(details))


class _WorkerStep(ObservedStep):
    """What `current_step()` returns in a worker."""

    def __init__(self, call: WorkerCall, stop_requests: _StopRequests, replies: BinaryIO) -> None:
        self.sender = _Sender(replies, call.heartbeat_s)
        self.attempt = call.attempt
        self.deadline = call.deadline
        self._call = call
        self._stop_requests = stop_requests
        stop_requests.attach(call.number, self)

    @property
    def key(self) -> str:
        """Idempotency key "id/ordinal/position"."""
        return self._call.key

    @property
    def name(self) -> str:
        """See `StepContext.name`."""
        return self._call.name

    @property
    def workflow(self) -> str:
        """See `StepContext.workflow`."""
        return self._call.workflow

    @property
    def headers(self) -> Mapping[str, str]:
        """See `StepContext.headers`."""
        return read_only_headers(self._call.headers)

    @property
    def details(self) -> Any:
        """See `StepContext.details`."""
        return decode_details(self._call.details)

    def heartbeat(self, details: object = None) -> None:
        """See `StepContext.heartbeat`."""
        self.sender.add_heartbeat(encode_details(details))

    def write_item(self, name: str, payload: bytes) -> None:
        """See `RunningStep.write_item`."""
        has_ended = self._stop_requests.ended_number == self._call.number
        if has_ended or not self.sender.add_item(WorkerItem(name, payload)):
            raise refused_write(self, name)

    @property
    def is_stop_requested(self) -> bool:  # type: ignore[override]
        """Whether the engine has asked this call to stop."""
        return self._stop_requests.number == self._call.number

    @property
    def stop_reason(self) -> CancelReason:  # type: ignore[override]
        """The reason of the first request to stop."""
        return self._stop_requests.reason


class _Loader(pickle.Unpickler):
    """Unpickles a call, and imports the main module only if the call refers to it."""

    def __init__(self, load: Load) -> None:
        super().__init__(io.BytesIO(load.call))
        self._load = load

    def find_class(self, module: str, name: str, /) -> Any:
        """Return a function or class by its name."""
        if module == "__main__" and sys.modules["__main__"].__name__ != MAIN_ALIAS:
            _import_main(self._load)
        return super().find_class(module, name)


def _import_main(load: Load) -> None:
    """Run the application's main module under another name, so that its main block is skipped."""
    global is_importing_main  # noqa: PLW0603  # one process, one main module
    is_importing_main = True
    try:
        if load.main_module is not None:
            names = runpy.run_module(load.main_module, run_name=MAIN_ALIAS, alter_sys=True)
        else:
            names = runpy.run_path(load.main_file or "", run_name=MAIN_ALIAS)
    except BaseException as error:
        add_note(
            error,
            "raised while a step process imported the main module for a step with process=True;"
            ' start the application only under `if __name__ == "__main__":`',
        )
        raise
    finally:
        is_importing_main = False
    main = sys.modules["__main__"] = sys.modules[MAIN_ALIAS] = ModuleType(MAIN_ALIAS)
    main.__dict__.update(names)


def _set_up(load: Load) -> None:
    """Call a setup function. A framework imports the application, which may open an engine."""
    global is_importing_main  # noqa: PLW0603
    function = _Loader(load).load()
    is_importing_main = load.setup == "framework"
    try:
        function()
    finally:
        is_importing_main = False


def _call(function: Callable[[], Any], step: _WorkerStep) -> WorkerReply:
    token = CURRENT.set(step)
    try:
        return WorkerReply(_pickled(function(), step.name), saw_stop=step.saw_stop)
    except BaseException as error:  # SystemExit too: it fails the attempt, and ends nothing.
        return WorkerReply(failure=encode_failure(error), saw_stop=step.saw_stop)
    finally:
        CURRENT.reset(token)
        step.sender.close()
        for stream in (sys.stdout, sys.stderr):  # A worker ends without flushing.
            with suppress(Exception):
                stream.flush()


def _pickled(value: Any, step: str) -> bytes:
    try:
        return pickle.dumps(value)
    except Exception as error:
        reason = f"it cannot leave the step process: {repr_of(error)}"
        raise EncodeError(unstorable_text(step, reason)) from error


def _die_with_parent() -> None:
    """Have Linux kill this process when its parent ends, also while C code keeps the lock."""
    with suppress(ImportError, AttributeError, OSError):
        import ctypes

        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def _kill_group_at_death() -> None:
    """Have Linux kill the programs that this process starts, however this process ends (ST-11).

    A killed process cannot clean up, but the kernel closes its descriptors. When it closes one end
    of this pipe, it sends the chosen signal to the owner of the other end: the process group.
    """
    if sys.platform == "linux":
        for fd in os.pipe():
            keep_from_children(fd)
            with suppress(OSError):  # A sandbox may lack these calls.
                fcntl.fcntl(fd, fcntl.F_SETSIG, signal.SIGKILL)
                fcntl.fcntl(fd, fcntl.F_SETOWN, -os.getpid())
                fcntl.fcntl(fd, fcntl.F_SETFL, os.O_ASYNC)


def _end_group() -> None:
    """End this process and the programs that it has started, because the engine is gone."""
    with suppress(OSError):
        os.killpg(os.getpid(), signal.SIGKILL)
    os._exit(0)


def _ignore_signal(number: int, frame: object) -> None:
    """Do nothing. Unlike `SIG_IGN`, a handler is not inherited by programs that a step starts."""


def serve(requests_fd: int, replies_fd: int, stops_fd: int) -> None:
    """Answer requests until the engine closes the pipes."""
    _die_with_parent()
    _kill_group_at_death()
    reset_stop_signals_in_children()
    for number in STOP_SIGNALS:
        # A service manager signals every process. The engine drains first, then ends its workers.
        signal.signal(number, _ignore_signal)
    for fd in (requests_fd, replies_fd, stops_fd):
        os.set_inheritable(fd, False)
        keep_from_children(fd)
    stop_requests = _StopRequests(stops_fd)
    function: Callable[[], Any] | None = None
    with (
        suppress(EOFError, BrokenPipeError),
        open(requests_fd, "rb") as requests,
        open(replies_fd, "wb") as replies,
    ):
        while True:
            request: Load | WorkerCall = pickle.load(requests)
            if isinstance(request, WorkerCall):
                assert function is not None, "a call follows a load that succeeded"
                step = _WorkerStep(request, stop_requests, replies)
                reply, function = _call(function, step), None
            else:
                sys.argv = request.argv
                try:
                    if request.setup:
                        _set_up(request)
                    else:
                        function = _Loader(request).load()
                    reply = WorkerReply()
                except BaseException as error:
                    reply = WorkerReply(failure=encode_failure(error))
            send(replies, reply)
    _end_group()
