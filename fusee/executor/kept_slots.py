"""Tell when the step functions of an ended run have stopped, so that its slot is free (LM-8).

A thread cannot be killed, so after a timeout or a termination it may work on. The next run of its
queue must not work beside it. Most functions stop at once, so the checks begin early and slow down.
A function that keeps its thread after its timeout is also reported, with or without a queue.
"""

from collections.abc import Callable
from typing import NamedTuple
lazy import asyncio

from fusee.base.logging import logger
lazy from fusee.executor.attempt import Attempt

LOGGER = logger("fusee")
FIRST_CHECK_S, CHECK_S_MAX = 0.001, 0.25
WARN_AFTER_S = 10.0
PROCESS_ADVICE = "; a thread cannot be killed, but a sync step with process=True can"


class _Kept(NamedTuple):
    queue: str
    since_s: float
    free: Callable[[], None]


class KeptSlots:
    """The ended runs that still have their slots. Use it on the application's loop."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, find_overruns: Callable[[], list[Attempt]]
    ) -> None:
        """`find_overruns` returns the attempts that have ended, and whose functions still run."""
        self._loop = loop
        self._find_overruns = find_overruns
        self._kept: dict[str, _Kept] = {}
        """By run key."""
        self._reported: set[str] = set()
        self._pause_s = FIRST_CHECK_S
        self._timer: asyncio.TimerHandle | None = None
        self._threads: dict[Attempt, asyncio.TimerHandle] = {}
        """The attempts that have timed out in threads, and are not reported yet."""

    def watch_thread(self, attempt: Attempt) -> None:
        """Report a function that has timed out in a thread, unless `forget_thread` follows soon."""
        if attempt not in self._threads:
            self._threads[attempt] = self._loop.call_later(WARN_AFTER_S, self._report, attempt)

    def forget_thread(self, attempt: Attempt) -> None:
        """Note that the function of an attempt has left its thread."""
        if (timer := self._threads.pop(attempt, None)) is not None:
            timer.cancel()

    def _report(self, attempt: Attempt) -> None:
        del self._threads[attempt]
        advice = "" if attempt.spec.is_transactional else PROCESS_ADVICE
        text = "step '%s' (%s) still runs %.0f s after its timeout, and keeps its slot%s"
        LOGGER.diagnose("hung-step", text, attempt.name, attempt.key, WARN_AFTER_S, advice)

    def keep(self, run_key: str, queue: str, free: Callable[[], None]) -> None:
        """Call `free` once no function of a run is left."""
        self._kept[run_key] = _Kept(queue, self._loop.time(), free)
        if self._timer is None or self._pause_s > FIRST_CHECK_S:
            self._cancel_check()
            self._check_after(FIRST_CHECK_S)

    def close(self) -> None:
        """Cancel the next check, and the reports."""
        self._cancel_check()
        while self._threads:
            self._threads.popitem()[1].cancel()

    def _cancel_check(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _check_after(self, pause_s: float) -> None:
        self._pause_s = pause_s
        self._timer = self._loop.call_later(pause_s, self._check)

    def _check(self) -> None:
        self._timer = None
        running = {attempt.task.run_key: attempt.task.name for attempt in self._find_overruns()}
        for run_key, kept in list(self._kept.items()):
            if run_key not in running:
                del self._kept[run_key]
                self._reported.discard(run_key)
                kept.free()
            elif self._loop.time() - kept.since_s >= WARN_AFTER_S and run_key not in self._reported:
                self._reported.add(run_key)
                LOGGER.diagnose(
                    "slot-kept",
                    "step '%s' still runs although run %s has ended, so that run keeps its slot in"
                    " queue '%s'",
                    running[run_key],
                    run_key,
                    kept.queue,
                    run_key=run_key,
                )
        if self._kept:
            self._check_after(min(2 * self._pause_s, CHECK_S_MAX))
