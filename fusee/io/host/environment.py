"""What an engine takes from its process: time, randomness and threads.

Everything else that an engine does is determined by its inputs. The simulator passes its own
`Environment`, in which the same code runs deterministically on one thread.
"""

from __future__ import annotations

import os
import platform
import threading
from collections.abc import Callable
from contextvars import Context
from operator import attrgetter
from random import Random
from typing import Any, Protocol

import msgspec

from fusee.base.limits import TURNS_PER_ITERATION_MAX
from fusee.io.host.clock import SystemClock
from fusee.io.host.pacer import Pacer
from fusee.io.host.thread_pool import OnResult, StepThreads
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.sdk.step import StepSpec
lazy from fusee.vr.state import ProtocolTiming


class Threads(Protocol):
    """Where synchronous steps run; see `fusee.io.host.thread_pool`."""

    @property
    def unfinished(self) -> int:
        """The number of functions that are queued or running."""
        ...

    def cpu_ns(self) -> int:
        """Return a counter of the CPU time that the functions may have used."""
        ...

    def submit(
        self,
        function: Callable[[], Any],
        context: Context,
        on_done: OnResult,
        on_start: Callable[[], None] | None = None,
    ) -> object:
        """Run a function in a context; report on the owner's thread."""
        ...

    def close(self) -> None:
        """Stop reporting results. Idempotent."""
        ...


class BackgroundJob(Protocol):
    """Work that runs outside the owner's event loop."""

    def join(self, timeout: float | None = None) -> None:
        """Wait for the work to end, for at most `timeout` seconds."""
        ...


class FinishedJob:
    """A job with no work in progress."""

    def join(self, timeout: float | None = None) -> None:
        """There is nothing to wait for."""


def run_inline(work: Callable[[], None], name: str) -> BackgroundJob:
    """Run `work` at once, on the calling thread."""
    work()
    return FinishedJob()


def start_thread(work: Callable[[], None], name: str) -> BackgroundJob:
    """Run `work` in a new daemon thread. Raises RuntimeError if the system refuses the thread."""
    thread = threading.Thread(target=work, name=name, daemon=True)
    thread.start()
    return thread


def start_thread_or_run_inline(work: Callable[[], None], name: str) -> BackgroundJob:
    """Run `work` in a new daemon thread, or inline if the system refuses the thread.

    Inline work blocks the loop for a few milliseconds, but the run store must not miss a batch.
    """
    try:
        return start_thread(work, name)
    except RuntimeError:
        return run_inline(work, name)


class PeriodicCheck(Protocol):
    """A function that is called periodically, outside the owner's event loop."""

    def close(self) -> None:
        """Stop the calls. Idempotent, and does not block for long."""
        ...


class ThreadPeriodicCheck:
    """Calls a function every `period_s` seconds in its own daemon thread."""

    __slots__ = ("_check", "_closed", "_period_s", "_thread")

    def __init__(self, check: Callable[[], None], period_s: float, name: str) -> None:
        self._check = check
        self._period_s = period_s
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop the calls."""
        self._closed.set()
        # A check that hangs in the application's log handler must not keep the engine open.
        self._thread.join(1.0)

    def _run(self) -> None:
        while not self._closed.wait(self._period_s):
            self._check()


class Environment(msgspec.Struct, frozen=True):
    """The sources of everything that differs between two runs of the same program."""

    clock: Clock = msgspec.field(default_factory=SystemClock)
    entropy: Callable[[int], bytes] = os.urandom
    """Returns the given number of random bytes, for IDs and for workflows' random values."""
    random: Random = msgspec.field(default_factory=Random)
    """The source of jitter for retries."""
    make_threads: Callable[[int, Wake], Threads] = StepThreads
    start_short_job: Callable[[Callable[[], None], str], BackgroundJob] = start_thread_or_run_inline
    start_long_job: Callable[[Callable[[], None], str], BackgroundJob] = start_thread
    """Starts a job that may take minutes. It never runs inline: the caller retries instead."""
    pacer: Pacer = msgspec.field(default_factory=Pacer)
    """Makes background jobs leave the GIL and the disk to the runs."""
    clock_check_s: float = 1.0
    """How often due times are compared with the wall clock, in case the clock was set."""
    park_after_s: float = 5.0
    """A run that has waited this long is parked, at the latest after twice this time."""
    caches_code: bool = False
    """Whether parked runs may keep their code. Tests replay instead, to show nondeterminism."""
    turns_max: int = TURNS_PER_ITERATION_MAX
    """The most turns and timers that run before the engine yields to the application's tasks."""
    has_injected_crashes: bool = False
    """The process is killed on purpose and at random, so no run may be blamed for a crash loop."""
    function_of: Callable[[StepSpec], Callable[..., Any]] = attrgetter("target")
    """Returns the function to call for a step. A test may return a substitute, which must be async
    if the step's own function is."""
    has_pools: bool = True
    """False runs the steps of pools here like any other, for users' tests."""
    start_periodic_check: Callable[[Callable[[], None], float, str], PeriodicCheck] = (
        ThreadPeriodicCheck
    )
    """Starts calling a function periodically, even while the owner's loop is blocked."""
    python: str = msgspec.field(default_factory=platform.python_version)
    """The Python version recorded with each start, so that a replay error can name a change."""
    timing: ProtocolTiming | None = None
    """The replication timeouts, or None for the defaults."""
    is_host: bool = False
    """The step functions run in the parent process, which may outlive this one (`fusee host`)."""
