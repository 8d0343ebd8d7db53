"""Run tests as coroutines, and fail them if asyncio logs a problem afterwards.

Warnings that asyncio gives only when an object is collected ("Task was destroyed", "exception was
never retrieved") fail the test that caused them.
"""

from __future__ import annotations

import asyncio
import functools
import gc
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing, contextmanager
from typing import Any
from weakref import WeakSet

import pytest

from tests.support.waiting import until as until  # noqa: PLC0414 - tests import it from here

TIME_LIMIT_S = 300.0
"""No test here takes that long on the busiest machine, so this tells one that hangs."""
DISK_JOBS = ("fusee-calibration", "fusee-finder", "fusee-segment", "fusee-store")
DISK_WAIT_S_MAX = 5.0
"""A thread that is at the disk for longer is one that a test has blocked."""
_blocked: WeakSet[threading.Thread] = WeakSet()


def in_loop[**P](test: Callable[P, Coroutine[Any, Any, None]]) -> Callable[P, None]:
    """Run a test on an event loop of its own."""

    @functools.wraps(test)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        with asyncio.Runner() as runner:
            _run_silently(runner, _limited(test(*args, **kwargs)))

    return run


def run_on(library: str, test: Coroutine[Any, Any, None]) -> None:
    """Run a test on a loop of "asyncio" or of "uvloop"."""
    with closing(test):
        loops = pytest.importorskip(library, reason="uvloop is not for this platform")
        with asyncio.Runner(loop_factory=loops.new_event_loop) as runner:
            _run_silently(runner, _limited(test))


async def _limited(test: Coroutine[Any, Any, None]) -> None:
    async with asyncio.timeout(TIME_LIMIT_S):
        await test


def _run_silently(runner: asyncio.Runner, test: Coroutine[Any, Any, None]) -> None:
    noise: list[str] = []

    async def main() -> None:
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: noise.append(str(context)))
        await test
        gc.collect()

    runner.run(main())
    runner.close()
    assert not noise, noise


class LoopAhead(asyncio.SelectorEventLoop):
    """A loop whose clock the test may put forward."""

    ahead_s = 0.0
    _stopped_at: float | None = None

    def time(self) -> float:
        """Return what the clock says."""
        return (self._stopped_at or super().time()) + self.ahead_s

    @contextmanager
    def stopped_clock(self) -> Iterator[None]:
        """Let only `ahead_s` move the clock, for a test that counts timers or nears a deadline."""
        self._stopped_at = super().time()
        try:
            yield
        finally:
            self.ahead_s -= super().time() - self._stopped_at
            self._stopped_at = None


def in_loop_ahead(test: Callable[[LoopAhead], Coroutine[Any, Any, None]]) -> Callable[[], None]:
    """Run a test on such a loop, which it is given."""

    # No `wraps`: pytest would take the loop for a fixture.
    def run() -> None:
        with asyncio.Runner(loop_factory=_loop_ahead) as runner:
            loop = runner.get_loop()
            assert isinstance(loop, LoopAhead)
            _run_silently(runner, test(loop))

    run.__name__, run.__doc__ = test.__name__, test.__doc__
    return run


def _loop_ahead() -> LoopAhead:
    chosen = asyncio.new_event_loop()  # With --evict it is one of these that also forgets.
    if isinstance(chosen, LoopAhead):
        return chosen
    chosen.close()
    return LoopAhead()


def let_pass(seconds: float) -> None:
    """Put the clock of the running loop forward, from within the code that takes so long."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, LoopAhead)
    loop.ahead_s += seconds


async def advance(seconds: float, rounds: int) -> None:
    """Put the clock forward once no thread uses the disk, and then let the loop turn.

    A test moves its clock a thousand times as fast as the real one. Without the wait, one slow
    write would outlast a lease or a call's timeout.
    """
    deadline = time.monotonic() + DISK_WAIT_S_MAX
    while busy := list(filter(_uses_disk, threading.enumerate())):
        if time.monotonic() > deadline:
            _blocked.update(busy)
        await asyncio.sleep(0.001)
        await spin(rounds)
    let_pass(seconds)
    await spin(rounds)


def _uses_disk(thread: threading.Thread) -> bool:
    if thread in _blocked:
        return False
    if thread.name == "fusee-writer":
        work = getattr(thread, "_target", None)  # A thread drops it when it ends.
        return work is not None and work.__self__.busy
    return thread.name in DISK_JOBS


async def spin(rounds: int = 10) -> None:
    """Let the loop turn a few times."""
    for _ in range(rounds):
        await asyncio.sleep(0)
