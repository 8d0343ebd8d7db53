"""Code that blocks the application's loop is reported while it still does (T-9, T-11).

    look ── a turn ── look ── the same turn ── ... ── the same turn for too long: warn, once

A thread of its own looks, since the loop cannot. A turn is timed from the first look that sees
it, so the warning is late by at most one look and never early.

Whoever else blocks the loop stops all runs as well: a step above all that is an `async def` and
calls a library that is not. So the loop is asked whether it turns, at each look at nobody's turn.
"""

from __future__ import annotations

import sys
import threading
from typing import TYPE_CHECKING

from fusee.base.logging import logger
from fusee.sdk.source import callback_site, innermost_site, turn_stack

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.engine.run_state import RunState
    from fusee.engine.turn_monitor import TurnMonitor
    from fusee.io.host.environment import Environment
    from fusee.io.host.wakeup import Wake

LOGGER = logger("fusee")
LOOKS = 4
"""How many times a turn is looked at before it is said to block."""
PLACES_TOLD_MAX = 100
"""So many places of the application are told of, each of them once."""
MOVE_IT = "nothing else in this process runs meanwhile: move what takes long into ctx.step(...)"
LET_IT_RUN = (
    "no run goes on meanwhile: make a step that blocks a plain `def`, which has a thread of its"
    " own; elsewhere `await asyncio.to_thread(...)`"
)


class LoopProbe:
    """Asks a loop, from another thread, whether it still turns."""

    def __init__(self, wake: Wake, clock: Clock) -> None:
        self._wake = wake
        self._clock = clock
        self._asked_ns: int | None = None

    def feel(self) -> float:
        """Return for how long an answer is owed, in ms; ask again once it has come."""
        now_ns, asked_ns = self._clock.monotonic_ns(), self._asked_ns
        if asked_ns is not None:
            return (now_ns - asked_ns) / 1e6
        self._asked_ns = now_ns
        self._wake(self._answer)
        return 0.0

    def _answer(self) -> None:
        self._asked_ns = None


class Watchdog:
    """Looks at the turns of one engine until it is closed. Made on the thread that turns."""

    def __init__(
        self,
        watch: TurnMonitor,
        surroundings: Environment,
        blocked_after_s: float,
        wake: Wake,
    ) -> None:
        self._watch = watch
        self._monotonic_ns = surroundings.clock.monotonic_ns
        self._blocked_after_ns = round(blocked_after_s * 1e9)
        self._owner = threading.get_ident()
        self._warned = -1
        self._pulse = LoopProbe(wake, surroundings.clock)
        self._silent_looks = 0
        self._places_told: set[str] = set()
        self._looking = surroundings.look_aside(
            self.look, blocked_after_s / LOOKS, "fusee-watchdog"
        )

    def close(self) -> None:
        """Look no more."""
        self._looking.close()

    def look(self) -> None:
        """Look once; in the watchdog's thread."""
        watch = self._watch
        seen = watch.sample(self._monotonic_ns())
        if seen is None:
            self._look_at_loop()
            return
        self._silent_looks = 0
        if seen[1] < self._blocked_after_ns or watch.number == self._warned:
            return
        run, took_ns = seen
        frame = sys._current_frames().get(self._owner)
        stack, where = turn_stack(frame), innermost_site(frame)
        del frame  # It would keep what the code holds alive until the next look.
        if not watch.is_same_turn():
            return  # It ended while its stack was read: that may be another turn's.
        self._warned = watch.number
        watch.blocked.append((run, where))
        LOGGER.warning("%s", _text(run, took_ns / 1e9, where, stack))

    def _look_at_loop(self) -> None:
        """Tell who keeps the loop, as far as it is no workflow's turn."""
        silent_ms = self._pulse.feel()
        # Looks count as well as time: after a process was stopped its loop has had no chance.
        self._silent_looks = self._silent_looks + 1 if silent_ms else 0
        if self._silent_looks < LOOKS or silent_ms * 1e6 < self._blocked_after_ns:
            return
        where, stack = callback_site(sys._current_frames().get(self._owner))
        if not where or where in self._places_told or len(self._places_told) >= PLACES_TOLD_MAX:
            return
        self._places_told.add(where)
        LOGGER.warning(
            "the event loop has been blocked for %.1f s at %s; %s\n%s",
            silent_ms / 1e3,
            where,
            LET_IT_RUN,
            stack.rstrip(),
        )


def _text(run: RunState, took_s: float, where: str, stack: str) -> str:
    at = f" at {where}" if where else ""
    return (
        f"run {run.key} has blocked the event loop for {took_s:.1f} s{at}; {MOVE_IT}\n{stack}"
    ).rstrip()
