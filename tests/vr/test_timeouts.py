"""The silence timeout follows the event loop lag of the members."""

from __future__ import annotations

from fusee.vr.state import MS, Limits, ReplicaState
from fusee.vr.timeouts import LAG_SILENCE_NS_MAX, abdication_ns, adopt, update_silence_timeout
from sim.protocol.disk import MemberDisk


def member(slot: int) -> ReplicaState:
    state = MemberDisk().replica_state(slot, 3, Limits())
    assert state.silence_ns == state.timing.silence_ns
    return state


def test_the_slowest_loop_of_the_group_decides():
    primary, backup = member(0), member(1)
    least_ns = primary.timing.silence_ns
    primary.lags_ns = {1: 30 * MS, 2: 1 * MS}
    update_silence_timeout(primary)
    adopt(backup, primary.silence_ns)

    assert backup.silence_ns == primary.silence_ns == 300 * MS > least_ns


def test_lag_lengthens_abdication_but_not_the_right_to_act():
    primary = member(0)
    right_ns = primary.quorum_ns
    primary.lags_ns = {1: 30 * MS}

    update_silence_timeout(primary)

    assert primary.quorum_ns == right_ns < abdication_ns(primary) < primary.silence_ns


def test_no_lag_makes_a_group_wait_for_ever_or_not_at_all():
    primary, backup = member(0), member(1)
    primary.lags_ns = {1: 60_000 * MS}
    update_silence_timeout(primary)
    assert primary.silence_ns == LAG_SILENCE_NS_MAX
    adopt(backup, 0)
    assert backup.silence_ns == backup.timing.silence_ns


def test_nothing_is_decided_before_a_quorum_has_spoken():
    primary = member(0)
    primary.silence_ns = 700 * MS
    update_silence_timeout(primary)

    assert primary.silence_ns == 700 * MS
