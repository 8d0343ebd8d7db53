"""Adapt the silence timeout to the event loop lag of the slowest member (N-13).

    each backup --PrepareOk: its loop lag--> primary --Commit: the silence timeout--> all backups

A replica shares its process with an application. If the application computes for 200 ms at a time,
one second without a message proves little. So the silence timeout, after which a backup suspects
its primary, grows with the lag that the members measure. `fusee.vr.backoff` covers single long
pauses instead.

Neither changes the primary's right to act; see `fusee.vr.announcements`.
"""

from fusee.vr import backoff
lazy from fusee.vr.state import ReplicaState

LAG_FACTOR = 10
LAG_SILENCE_NS_MAX = 2_000_000_000
"""Lag alone lengthens the silence timeout up to this."""


def update_silence_timeout(state: ReplicaState) -> None:
    """On the primary, set the group's silence timeout from the worst lag, before each heartbeat."""
    if len(state.lags_ns) + 1 < state.quorum:
        return  # Too few replies in this view. Keep the previous primary's timeout.
    wanted_ns = LAG_FACTOR * max((state.lag_ns, *state.lags_ns.values()))
    adopt(state, min(wanted_ns, LAG_SILENCE_NS_MAX))


def adopt(state: ReplicaState, silence_ns: int) -> None:
    """Use the primary's silence timeout, clamped to this replica's configured range."""
    timing = state.timing
    state.silence_ns = max(min(silence_ns, timing.silence_max_ns), timing.silence_ns)


def abdication_ns(state: ReplicaState) -> int:
    """Return how long a primary leads without a quorum: two thirds of the timeout (SD-1)."""
    silence_ns = max(state.silence_ns, backoff.timeout_ns(state))
    return silence_ns * state.timing.quorum_ns // state.timing.silence_ns


def leave_ns(state: ReplicaState) -> int:
    """Return how long a primary waits without a quorum before it asks to leave its view (SD-2).

    Back-off does not lengthen the wait after abdication, when the primary has given up already.
    """
    timing = state.timing
    return abdication_ns(state) + state.silence_ns * timing.quorum_ns // timing.silence_ns
