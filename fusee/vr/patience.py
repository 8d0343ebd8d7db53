"""How long members wait for each other: as long as the slowest of them may sleep (N-13).

    each member --PrepareOk: how late its loop wakes--> primary --Commit: the silence--> all

A replica shares its process with an application. If that computes for 200 ms at a time, one second
without a message proves little. So the silence after which a primary is suspected grows with the
lag that the members measure. Single long pauses are covered by `fusee.vr.backoff` instead.

Neither changes the primary's right to act; see `fusee.vr.announcements`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr import backoff

if TYPE_CHECKING:
    from fusee.vr.state import ReplicaState

LAG_FACTOR = 10
LAG_SILENCE_NS_MAX = 2_000_000_000
"""Lag alone lengthens the silence timeout up to this."""


def judge(state: ReplicaState) -> None:
    """The primary chooses the silence of its group, before each heartbeat."""
    if len(state.lags_ns) + 1 < state.quorum:
        return  # Too few have spoken in this view to know better than the last primary.
    wanted_ns = LAG_FACTOR * max((state.lag_ns, *state.lags_ns.values()))
    adopt(state, min(wanted_ns, LAG_SILENCE_NS_MAX))


def adopt(state: ReplicaState, silence_ns: int) -> None:
    """Wait as long as the primary says, within this replica's own settings."""
    timing = state.timing
    state.silence_ns = max(min(silence_ns, timing.silence_max_ns), timing.silence_ns)


def abdication_ns(state: ReplicaState) -> int:
    """Return how long a primary goes on without a quorum: two thirds of the silence (SD-1)."""
    silence_ns = max(state.silence_ns, backoff.timeout_ns(state))
    return silence_ns * state.timing.quorum_ns // state.timing.silence_ns


def leave_ns(state: ReplicaState) -> int:
    """Return after how long without a quorum a primary asks to leave its view (SD-2).

    Back-off does not lengthen the part after abdication: no pause is survived by then.
    """
    timing = state.timing
    return abdication_ns(state) + state.silence_ns * timing.quorum_ns // timing.silence_ns
