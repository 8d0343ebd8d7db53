"""Bound the primary's wall clock by the clocks of the other members (TM-2).

    backups --wall clock in DoViewChange and PrepareOk--> primary: TimeBounds --> engine

Up to f members may have a wrong clock. So if the primary and f others have all reached a time, or
have all not reached it, at least one correct clock agrees.

Times are in microseconds. Each clock is stored as the value it would have shown at time 0 of the
local monotonic clock, so setting the local wall clock does not invalidate the readings of the
others.

Source: Marzullo (1984), by way of TigerBeetle's clock. Unlike there, no common interval is
computed. The reports of a view change carry enough clock readings, so a new view never waits for
them.
"""

from typing import NamedTuple

lazy from fusee.vr.messages import PrepareOk
lazy from fusee.vr.state import ReplicaState

APART_US_MAX = 1_000_000
"""Clocks that differ by less than this count as equal."""
ROUND_NS_MAX = 200_000_000
"""A reply with a longer round trip is too imprecise to use as a clock reading."""


class TimeBounds(NamedTuple):
    """The range in which the primary's wall clock is trusted, as of monotonic time 0."""

    earliest_us: int
    latest_us: int

    def bound(self, wall_us: int, monotonic_ns: int) -> int:
        """Return the group time: the local wall clock, clamped to these bounds."""
        passed_us = monotonic_ns // 1000
        return max(self.earliest_us + passed_us, min(wall_us, self.latest_us + passed_us))


UNBOUNDED: TimeBounds = TimeBounds(-(1 << 62), 1 << 62)
"""The bounds before any other clock has been read."""


def wall_clock_us(state: ReplicaState, now_ns: int) -> int:
    """Return the wall clock time for peers, or 0 if the driver has not read the clock yet."""
    return 0 if state.clock_us is None else state.clock_us + now_ns // 1000


def on_report(state: ReplicaState, slot: int, clock_us: int, now_ns: int) -> None:
    """Record the clock reading in a member's DoViewChange.

    The message's delay makes that clock seem slow. The error is safe: it only makes timers wait.
    """
    if clock_us and slot != state.slot:
        _note(state, slot, clock_us - now_ns // 1000)


def on_answer(state: ReplicaState, slot: int, answer: PrepareOk, now_ns: int) -> None:
    """Record the time at which a backup received a heartbeat, by the backup's clock."""
    is_new = answer.echo_ns > state.heard_ns.get(slot, 0)
    if is_new and answer.echo_us and now_ns - answer.echo_ns <= ROUND_NS_MAX:
        _note(state, slot, answer.echo_us - (answer.echo_ns + now_ns) // 2000)


def _note(state: ReplicaState, slot: int, clock_us: int) -> None:
    state.clocks_us[slot] = clock_us
    faulty = state.quorum - 1
    known = sorted(state.clocks_us.values())
    if len(known) < faulty:
        return  # Keep the bounds of the previous view.
    # A member without a reading may have the earliest clock, so a lower bound needs all readings.
    has_all = len(known) == state.member_count - 1
    state.time_bounds = TimeBounds(
        known[faulty - 1] - APART_US_MAX if has_all else UNBOUNDED.earliest_us,
        known[-faulty] + APART_US_MAX,
    )


def ahead_us(state: ReplicaState) -> dict[int, int]:
    """Return how far each known clock, including this primary's, is ahead of the median, by slot.

    With two clocks, the earlier one is the median, because group time follows it.
    """
    if state.clock_us is None:
        return {}
    clocks_us = {**state.clocks_us, state.slot: state.clock_us}
    middle_us = sorted(clocks_us.values())[(len(clocks_us) - 1) // 2]
    return {slot: clock_us - middle_us for slot, clock_us in clocks_us.items()}
