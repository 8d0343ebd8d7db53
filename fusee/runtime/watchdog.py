"""Warn about code that blocks the application's loop, while it is still blocking (T-9, T-11).

A separate thread samples which turn is running. It times a turn from the first sample that sees it,
so a warning is never early, and is late by at most one interval.

Other code can block the loop too, most often an `async def` step that calls a blocking library. So
when no turn is running, the thread posts a callback to the loop and measures the delay.

A pause in a debugger does not count as blocking (T-12).
"""

import sys
import threading

from fusee.base.logging import logger
from fusee.io.host.frames import frame_of
from fusee.io.host.loop_probe import LoopProbe
from fusee.sdk.source import callback_site, innermost_site, turn_stack
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.turns.turn_monitor import TurnMonitor
lazy from fusee.io.host.environment import Environment
lazy from fusee.io.host.wakeup import Wake

LOGGER = logger("fusee")
SAMPLES = 4
"""How many samples are taken within `blocked_after`."""
_STOPS = {"bdb": "user_", "pdb": "interaction"}
"""For each module, how the names of the functions begin that it calls to wait for the user."""
TURN_ADVICE = "nothing else in this process runs meanwhile: move slow work into ctx.step(...)"
LOOP_ADVICE = (
    "no run can continue meanwhile: make a step that blocks a plain `def`, which runs in a"
    " thread; elsewhere, use `await asyncio.to_thread(...)`"
)


class Watchdog:
    """Watches the loop of one engine until it is closed. Create it on that loop's thread."""

    def __init__(
        self,
        watch: TurnMonitor,
        environment: Environment,
        blocked_after_s: float,
        wake: Wake,
    ) -> None:
        self._watch = watch
        self._monotonic_ns = environment.clock.monotonic_ns
        self._blocked_after_ns = round(blocked_after_s * 1e9)
        self._owner = threading.get_ident()
        self._blocked_turn = -1
        self._probe = LoopProbe(wake, environment.clock)
        self._silent_samples = 0
        self._sampler = environment.start_periodic_check(
            self.sample, blocked_after_s / SAMPLES, "fusee-watchdog"
        )

    def close(self) -> None:
        """Stop the watchdog's thread."""
        self._sampler.close()

    def sample(self) -> None:
        """Take one sample. Runs in the watchdog's thread."""
        watch = self._watch
        seen = watch.sample(self._monotonic_ns())
        if is_debugged(self._owner):
            watch.restart_timing(self._monotonic_ns())
            self._silent_samples = 0
            return
        if seen is None:
            self._check_loop()
            return
        self._silent_samples = 0
        if seen[1] < self._blocked_after_ns or watch.number == self._blocked_turn:
            return
        run, took_ns = seen
        frame = frame_of(self._owner)
        stack, where = turn_stack(frame), innermost_site(frame)
        del frame  # The frame would keep the code's objects alive until the next sample.
        if not watch.is_same_turn():
            return  # The turn has ended meanwhile, so the stack may be another turn's.
        self._blocked_turn = watch.number
        watch.blocked.append((run, where))
        LOGGER.diagnose("slow-turn", "%s", _text(run, took_ns / 1e9, where, stack), run_key=run.key)

    def _check_loop(self) -> None:
        """Warn if code other than a workflow's turn is blocking the loop."""
        silent_ms = self._probe.poll()
        # Count samples as well as time: after a process was suspended, its loop had no chance to
        # answer.
        self._silent_samples = self._silent_samples + 1 if silent_ms else 0
        if self._silent_samples < SAMPLES or silent_ms * 1e6 < self._blocked_after_ns:
            return
        where, stack = callback_site(frame_of(self._owner))
        if not where:
            return
        LOGGER.diagnose(
            "blocked-event-loop",
            "the event loop has been blocked for %.1f s at %s; %s\n%s",
            silent_ms / 1e3,
            where,
            LOOP_ADVICE,
            stack.rstrip(),
            subject=where,
        )


def is_debugged(thread_id: int) -> bool:
    """Return whether a debugger is, or may just have been, pausing a thread."""
    # pydevd, which is inside debugpy and PyCharm, pauses the watchdog's thread as well. So its
    # pauses cannot be seen, and the whole time in which an editor is connected counts as one.
    find_pydevd = getattr(sys.modules.get("pydevd"), "get_global_debugger", None)
    if find_pydevd is not None and (pydevd := find_pydevd()) is not None:
        is_dap = "debugpy" in sys.modules  # It can listen without a client.
        if not is_dap or pydevd.is_attached():
            return True
    if "bdb" not in sys.modules:
        return False
    frame = frame_of(thread_id)
    while frame is not None and (caller := frame.f_back) is not None:
        # `bdb` calls `user_line` and its like to stop. A post-mortem session begins in `pdb`.
        stop = _STOPS.get(caller.f_globals.get("__name__", ""))
        if stop is not None and frame.f_code.co_name.startswith(stop):
            return True
        frame = caller
    return False


def _text(run: RunState, took_s: float, where: str, stack: str) -> str:
    at = f" at {where}" if where else ""
    return (
        f"run {run.key} has blocked the event loop for {took_s:.1f} s{at}; {TURN_ADVICE}\n{stack}"
    ).rstrip()
