"""The time of an engine in a group, and a warning when the replicas' clocks disagree (TM-2).

The replicas exchange their wall clocks, from which the protocol derives `TimeBounds`. `GroupClock`
keeps the engine's clock within those bounds.
"""

from fusee.base.logging import logger
from fusee.vr.clocks import APART_US_MAX, ahead_us
lazy from fusee.base.clock import Clock
lazy from fusee.node.channel import NodeHandle
lazy from fusee.vr.state import ReplicaState

LOGGER = logger("fusee")
APART_NS_MIN = 1_000_000_000
"""How long a clock must differ before a warning. A delayed message briefly looks like skew."""


def record_wall_clock(clock: Clock, state: ReplicaState) -> None:
    """Store the wall clock's offset in the replica's state, which reports it to the peers."""
    state.clock_us = clock.wall_us() - clock.monotonic_ns() // 1000


class GroupClock:
    """A `fusee.base.clock.Clock` that keeps the local clock within the group's bounds."""

    def __init__(self, node: NodeHandle, clock: Clock) -> None:
        self._node = node
        self._clock = clock
        self.monotonic_ns = clock.monotonic_ns

    def wall_us(self) -> int:
        """Return the time of the group, microseconds since 1970."""
        clock = self._clock
        return self._node.time_bounds.bound(clock.wall_us(), clock.monotonic_ns())


class ClockSkewMonitor:
    """On a primary, warns of each replica whose clock is skewed, once until it is corrected."""

    def __init__(self, state: ReplicaState) -> None:
        self._state = state
        self._apart_since_ns: dict[int, int] = {}

    def tick(self, now_ns: int) -> None:
        """Compare the clocks. Call on every tick."""
        state = self._state
        if not (state.is_normal and state.is_primary):
            return
        for slot, apart_us in ahead_us(state).items():
            if abs(apart_us) <= APART_US_MAX:
                self._apart_since_ns.pop(slot, None)
                continue
            since_ns = self._apart_since_ns.setdefault(slot, now_ns)
            if now_ns - since_ns >= APART_NS_MIN:
                self._apart_since_ns[slot] = now_ns  # It is counted once in each such period.
                LOGGER.diagnose(
                    "clock-apart",
                    "the clock of replica %s is %.1f s %s those of its group; correct it. Until"
                    " then, the group does not follow that clock",
                    state.table.members[slot].name,
                    abs(apart_us) / 1e6,
                    "ahead of" if apart_us > 0 else "behind",
                    subject=(state.slot, slot, apart_us > 0),
                )
