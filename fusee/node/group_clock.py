"""What time it is for an engine in a group, and a word where clocks do not agree (TM-2).

own wall clock ──look_at──> replica ──TimeBounds──> GroupClock ──> the engine's seat
                               └──> ClockWatch: a warning, once
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.logging import logger
from fusee.vr.clocks import APART_US_MAX, ahead_us

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.node.channel import NodeHandle
    from fusee.vr.state import ReplicaState

LOGGER = logger("fusee")
APART_NS_MIN = 1_000_000_000
"""So long a clock has to be apart: a report that was long on its way looks so for a moment."""


def look_at(clock: Clock, state: ReplicaState) -> None:
    """Let a replica know what the wall clock says, so that it can tell others."""
    state.clock_us = clock.wall_us() - clock.monotonic_ns() // 1000


class GroupClock:
    """Implements `base.clock.Clock`: the own clock, as far as the others agree with it."""

    def __init__(self, below: NodeHandle, clock: Clock) -> None:
        self._below = below
        self._clock = clock
        self.monotonic_ns = clock.monotonic_ns

    def wall_us(self) -> int:
        """Return the time of the group, microseconds since 1970."""
        clock = self._clock
        return self._below.time_bounds.bound(clock.wall_us(), clock.monotonic_ns())


class ClockWatch:
    """Warns on a primary of each clock that is apart from the others, once until it is back."""

    def __init__(self, state: ReplicaState) -> None:
        self._state = state
        self._apart_since_ns: dict[int, int] = {}
        self._warned: set[int] = set()

    def look(self, now_ns: int) -> None:
        """Called with every tick."""
        state = self._state
        if not (state.is_normal and state.is_primary):
            return
        for slot, apart_us in ahead_us(state).items():
            if abs(apart_us) <= APART_US_MAX:
                self._apart_since_ns.pop(slot, None)
                self._warned.discard(slot)
                continue
            since_ns = self._apart_since_ns.setdefault(slot, now_ns)
            if now_ns - since_ns >= APART_NS_MIN and slot not in self._warned:
                self._warned.add(slot)
                LOGGER.warning(
                    "the clock of replica %s is %.1f s %s those of its group: set it right, or its"
                    " time does not count there",
                    state.table.members[slot].name,
                    abs(apart_us) / 1e6,
                    "ahead of" if apart_us > 0 else "behind",
                )
