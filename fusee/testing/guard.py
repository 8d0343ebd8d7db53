"""Detect and reject code that uses real sockets, threads, processes, sleeps or clocks.

These would behave differently each time a seed runs. Calls that go through the event loop are
rejected there (`fusee.testing.world.host_loop`). This module catches the rest:

- Python's audit events report sockets, processes, threads and sleeps.
- `fusee.guards` reports reads of clocks. Callers outside the standard library, Fusee and installed
  packages are rejected. The engine itself judges how workflow code reads the wall clock.

Only the simulation's own thread is guarded, because test timeouts run in other threads. Django may
connect to its test database.
"""

import os
import signal
import sys
from collections.abc import Callable, Generator
from contextlib import contextmanager
from threading import current_thread, get_ident, main_thread
from traceback import walk_stack
from types import FrameType
from typing import Any, NoReturn

from fusee.guards import call_sites
from fusee.io.host import simulated
from fusee.loop.illegal import user_line
from fusee.loop.workflow_loop import in_workflow_code
from fusee.sdk.current import CURRENT
lazy from fusee.guards.reads import Read

_EVENTS = {
    "_thread.start_new_thread": "a thread",
    "_thread.start_joinable_thread": "a thread",
    "time.sleep": "time.sleep()",
    "subprocess.Popen": "a subprocess",
    "os.system": "a subprocess",
    "os.exec": "a subprocess",
    "os.spawn": "a subprocess",
    "os.posix_spawn": "a subprocess",
    "os.fork": "a subprocess",
    "os.forkpty": "a subprocess",
    "pty.spawn": "a subprocess",
}
_DJANGO_BACKEND = "django.db.backends.postgresql.base"
_STDLIB = os.path.dirname(os.__file__) + os.sep
_FUSEE = os.path.dirname(os.path.dirname(os.path.abspath(__file__))) + os.sep
_INSTALLED = (f"{os.sep}site-packages{os.sep}", f"{os.sep}dist-packages{os.sep}")


class NotSimulated(RuntimeError):
    """Code in the simulator used a real socket, thread, subprocess, sleep or clock.

    The message names the line and says what to use instead. `Simulator.run` fails even if the code
    catches this error.
    """


def _never() -> bool:
    return False


class Guard:
    """Rejects and records one simulation's attempts to use the real world."""

    def __init__(self, is_mute: Callable[[], bool] = _never) -> None:
        self.is_mute = is_mute
        """Whether a crashed process is being unwound. Its calls are rejected, but not recorded."""
        self.refused: list[NotSimulated] = []
        """Every rejection, including those that the code caught."""
        self.paused = 0
        """Above 0 while modules are imported, which is not part of the simulation."""
        self._thread = 0

    @property
    def watches(self) -> bool:
        """Whether the calling code is guarded."""
        return not self.paused and self._thread == get_ident()

    @contextmanager
    def watching(self, interrupt: Callable[[BaseException], None]) -> Generator[None]:
        """Guard this thread during the block. A test timeout's error is passed to `interrupt`."""
        if _guards:
            raise RuntimeError(
                "a simulator cannot run inside another simulator: let the first one finish"
            )
        _install_hook()
        call_sites.observe(_on_read)
        self._thread = get_ident()
        _guards.append(self)
        simulated.THREADS.add(self._thread)
        try:
            with _alarm_heard(interrupt):
                yield
        finally:
            _guards.remove(self)
            simulated.THREADS.discard(self._thread)

    @contextmanager
    def pause(self) -> Generator[None]:
        """Turn the guard off during the block."""
        self.paused += 1
        try:
            yield
        finally:
            self.paused -= 1


@contextmanager
def _alarm_heard(interrupt: Callable[[BaseException], None]) -> Generator[None]:
    """Let a test timeout end the simulation, even if simulated code catches its exception."""
    number = getattr(signal, "SIGALRM", None)
    if number is None or current_thread() is not main_thread():
        yield
        return
    handler: Any = signal.getsignal(number)
    if not callable(handler):
        yield
        return

    def ring(*args: Any) -> None:
        try:
            handler(*args)
        except BaseException as error:
            interrupt(error)
            raise

    signal.signal(number, ring)
    try:
        yield
    finally:
        if signal.getsignal(number) is ring:
            signal.signal(number, handler)


_guards: list[Guard] = []
"""The guard of the running simulation, if there is one."""
_hooks: list[Callable[..., None]] = []


def not_simulated(what: str) -> NoReturn:
    """Raise `NotSimulated`, with the user's line and what to do instead."""
    line = user_line()
    where = f" at {line}" if line else ""
    if in_workflow_code():
        text = f"{what} in workflow code{where}; {_instead(what)}, or move it into ctx.step(...)"
    elif CURRENT.get(None) is not None:
        text = (
            f"{what} in a step{where}; this is not available in the simulator: give the step "
            "a stub with sim.stub(step, function), which may call sim.now()"
        )
    else:
        text = (
            f"{what} in the simulator{where}; this is not available there: use sim.now() and "
            "`await sim.advance(...)`, or do it before or after sim.run(...)"
        )
    error = NotSimulated(text)
    for guard in _guards:
        if not guard.is_mute():
            guard.refused.append(error)
    raise error


def _instead(what: str) -> str:
    if what == "time.sleep()":
        return "use `await ctx.sleep(...)`"
    is_clock = what.startswith("time.")
    return "use ctx.now()" if is_clock else "it would make replays differ, so remove it"


def _install_hook() -> None:
    """Install the audit hook. It cannot be removed, but does nothing outside a simulation."""
    if not _hooks:
        _hooks.append(_audit)
        sys.addaudithook(_audit)


def _audit(event: str, args: tuple[Any, ...]) -> None:
    if not _guards:
        return
    what = "a socket" if event.startswith("socket.") else _EVENTS.get(event)
    if what is not None and _guards[0].watches and not _is_django_connecting():
        not_simulated(what)


def _is_django_connecting() -> bool:
    """Whether Django's database backend is the caller. It may resolve a name, or start a pool."""
    frames = walk_stack(sys._getframe())  # pyright: ignore[reportPrivateUsage]
    return any(frame.f_globals.get("__name__") == _DJANGO_BACKEND for frame, _ in frames)


def _on_read(read: Read, frame: FrameType) -> None:
    """Reject a read of a clock by the user's code."""
    if not _guards or not _guards[0].watches or read.kind == "randomness":
        return
    is_allowed = read.kind == "clock" or read.name.startswith("time.perf_counter")
    if not (is_allowed and in_workflow_code()) and not _is_ours(frame.f_code.co_filename):
        not_simulated(f"{read.name}()")


def _is_ours(path: str) -> bool:
    """Whether code is generated, or belongs to Python, to Fusee or to an installed package."""
    if path.startswith((_STDLIB, _FUSEE, "<frozen", "<string", "<attrs")):
        return True
    return any(part in path for part in _INSTALLED)
