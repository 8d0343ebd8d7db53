"""Warn about code that blocks the application's loop, while it is still blocking (T-9, T-11).

The sampler's thread looks which turn is running. A turn is timed from the first sample that sees
it, so a warning is never early, and is late by at most one interval.

Other code can block the loop too, most often an `async def` step that calls a blocking library. So
when no turn is running, it counts for how long the loop has not answered.

A pause in a debugger does not count as blocking (T-12), and neither do Fusee's own imports (T-11).
"""

from fusee.base.logging import logger
from fusee.io.host.frames import frame_of
from fusee.runtime.loop_sampler import LoopSampler, LoopWatch
from fusee.runtime.service import Service
from fusee.sdk.source import callback_site, innermost_site, is_in_own_import, turn_stack
lazy from fusee.base.clock import Clock
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.turns.turn_monitor import TurnMonitor

LOGGER = logger("fusee")
SAMPLES = 4
"""How many samples are taken within `blocked_after`."""
TURN_ADVICE = "nothing else in this process runs meanwhile: move slow work into ctx.step(...)"
LOOP_ADVICE = (
    "no run can continue meanwhile: make a step that blocks a plain `def`, which runs in a"
    " thread; elsewhere, use `await asyncio.to_thread(...)`"
)


class Watchdog(Service):
    """Warns about code that blocks the loop of one engine."""

    def __init__(
        self, watch: TurnMonitor, sampler: LoopSampler, clock: Clock, blocked_after_s: float
    ) -> None:
        self._watch = watch
        self._sampler = sampler
        self._loop_watch = LoopWatch(self._on_sample, blocked_after_s / SAMPLES)
        self._monotonic_ns = clock.monotonic_ns
        self._blocked_after_ns = round(blocked_after_s * 1e9)
        self._blocked_turn = -1

    def start(self) -> None:
        self._sampler.add(self._loop_watch)

    def close(self) -> None:
        self._sampler.remove(self._loop_watch)

    def _on_sample(self) -> None:
        watch = self._watch
        seen = watch.sample(self._monotonic_ns())
        if self._sampler.is_debugged:
            watch.restart_timing(self._monotonic_ns())
            return
        is_silent = seen is not None or self._loop_watch.silent_samples
        if is_silent and is_in_own_import(frame_of(self._sampler.owner)):
            watch.restart_timing(self._monotonic_ns())
            self._loop_watch.silent_samples = 0
            return
        if seen is None:
            self._check_loop()
            return
        self._loop_watch.silent_samples = 0  # `_check_loop` must not count the time of a turn.
        if seen[1] < self._blocked_after_ns or watch.number == self._blocked_turn:
            return
        run, took_ns = seen
        frame = frame_of(self._sampler.owner)
        stack, where = turn_stack(frame), innermost_site(frame)
        del frame  # The frame would keep the code's objects alive until the next sample.
        if not watch.is_same_turn():
            return  # The turn has ended meanwhile, so the stack may be another turn's.
        self._blocked_turn = watch.number
        watch.blocked.append((run, where))
        LOGGER.diagnose("slow-turn", "%s", _text(run, took_ns / 1e9, where, stack), run_key=run.key)

    def _check_loop(self) -> None:
        """Warn if code other than a workflow's turn is blocking the loop."""
        silent_ms = self._sampler.silent_ms
        if self._loop_watch.silent_samples < SAMPLES or silent_ms * 1e6 < self._blocked_after_ns:
            return
        where, stack = callback_site(frame_of(self._sampler.owner))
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


def _text(run: RunState, took_s: float, where: str, stack: str) -> str:
    at = f" at {where}" if where else ""
    return (
        f"run {run.key} has blocked the event loop for {took_s:.1f} s{at}; {TURN_ADVICE}\n{stack}"
    ).rstrip()
