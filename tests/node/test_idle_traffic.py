"""A group at rest is nearly silent, and that slows nothing that waits (N-17, GN-13 to GN-15)."""

from __future__ import annotations

from itertools import pairwise

import pytest

from fusee.vr.messages import Commit
from fusee.vr.state import ProtocolTiming
from tests.node.groups import MS, Desk, Group


def at_rest(timing: ProtocolTiming) -> tuple[Desk, Desk, Desk]:
    """Return the primary and the backups of a group that has been idle for a second."""
    group = Group(timing=timing)
    group.connect()
    primary = group.primary()
    group.times.run(1_000)
    beat_ns = primary.node.replica.state.beat_ns
    while primary.node.replica.state.beat_ns == beat_ns:
        group.times.run(1)
    group.times.run(10)  # Heartbeats are never closer than this.
    return primary, *(desk for desk in group.desks if desk is not primary)


@pytest.fixture
def desks() -> tuple[Desk, Desk, Desk]:
    return at_rest(ProtocolTiming())


def heartbeat_gaps_ms(primary: Desk, backup: Desk, for_ms: int) -> set[int]:
    primary.sent.clear()
    primary.group.times.run(for_ms)
    sent = [one.sent_ns for to, one in primary.sent if to == backup.slot and type(one) is Commit]
    return {round((later - earlier) / MS) for earlier, later in pairwise(sent)}


def flow(primary: Desk, batches: int) -> None:
    """Commit a batch every millisecond."""
    for _ in range(batches):
        primary.append(b"x")
        primary.group.times.run(1)


@pytest.mark.parametrize(("silence_ms", "gap_ms"), [(150, 15), (1_000, 100), (30_000, 100)])
def test_heartbeats_at_rest_follow_the_silence_timeout(silence_ms, gap_ms):
    timing = ProtocolTiming(silence_ns=silence_ms * MS, quorum_ns=silence_ms * MS * 2 // 3)
    primary, backup, _ = at_rest(timing)

    assert heartbeat_gaps_ms(primary, backup, 1_000) == {gap_ms}


def test_an_idle_node_wakes_seldom_and_publishes_nothing(desks):
    primary, backup, _ = desks
    before = [(desk.alarms, desk.node.snapshot) for desk in (primary, backup)]

    primary.group.times.run(3_000)

    assert primary.alarms - before[0][0] <= 31
    assert backup.alarms - before[1][0] <= 11
    assert primary.node.snapshot is before[0][1]
    assert backup.node.snapshot is before[1][1]


def test_a_dead_backup_does_not_keep_the_primary_busy(desks):
    primary, backup, dead = desks
    dead.is_up = False
    flow(primary, 3)
    primary.group.times.run(1_000)

    assert heartbeat_gaps_ms(primary, backup, 1_000) == {100}


@pytest.mark.parametrize("batches", [1, 50])
def test_the_last_commit_reaches_the_engines_of_the_backups_within_5_ms(desks, batches):
    primary, *backups = desks
    flow(primary, batches)

    primary.group.times.run(3.6)  # The last batch was ordered a millisecond ago.

    assert {desk.node.snapshot.decided_op for desk in backups} == {primary.node.snapshot.decided_op}
    assert primary.node.snapshot.whole_op == primary.node.snapshot.decided_op


def test_while_batches_flow_a_backup_wakes_its_engine_about_every_10_ms(desks):
    primary, backup, _ = desks
    told: list[int] = []
    backup.commit_log.follow(backup.told.append, told.append)
    primary.sent.clear()

    flow(primary, 200)

    assert len(told) <= 26
    assert max(later - earlier for earlier, later in pairwise(told)) <= 11
    assert sum(type(one) is Commit and to == backup.slot for to, one in primary.sent) <= 2


def test_a_chain_on_slow_disks_brings_no_additional_heartbeats(desks):
    primary, backup, _ = desks
    primary.group.disk_ns = 20 * MS
    primary.sent.clear()

    for _ in range(20):
        ticket = primary.append(b"x")
        primary.group.times.run(21)
        assert primary.commit_log.committed == ticket

    assert sum(type(one) is Commit and to == backup.slot for to, one in primary.sent) <= 5


def test_a_batch_that_waits_for_a_backup_commits_soon_after_that_has_reconnected(desks):
    primary, backup, dead = desks
    group, dead.is_up = primary.group, False
    group.cut.add((primary.slot, backup.slot))
    ticket = primary.append(b"x")
    group.times.run(1)

    group.cut.clear()
    primary.node.on_connected(backup.slot)
    group.times.run(7)

    assert primary.commit_log.committed == ticket


def test_a_failover_waits_for_no_tick_and_the_successor_knows_every_commit(desks):
    primary, *backups = desks
    flow(primary, 15)
    committed_op = primary.node.snapshot.decided_op
    assert all(desk.node.snapshot.decided_op < committed_op for desk in backups)
    times, killed_ns = primary.group.times, primary.group.times.now_ns

    primary.is_up = False
    for desk in backups:
        desk.node.on_disconnected(primary.slot)
    successor = primary.group.primary(but=primary.slot)

    assert times.now_ns - killed_ns <= 3 * MS
    assert successor.node.snapshot.decided_op >= committed_op


def test_a_silent_primary_is_replaced_as_soon_as_the_timeouts_have_passed(desks):
    primary, *backups = desks
    times = primary.group.times
    primary.append(b"x")
    times.run(10)
    heard_ns = max(desk.node.replica.state.heard_ns[primary.slot] for desk in backups)

    primary.is_up = False
    times.run(900)
    primary.group.primary(but=primary.slot)

    slower_timeout_ns = ProtocolTiming().silence_ns * 7 // 6
    assert slower_timeout_ns < times.now_ns - heard_ns < slower_timeout_ns + 15 * MS


def test_a_read_takes_one_round_trip(desks):
    primary, *_ = desks
    answers: list[bool] = []

    primary.commit_log.confirm(answers.append)
    primary.group.times.run(0.3)

    assert answers == [True]


def test_a_backup_that_has_missed_the_last_batch_has_it_within_15_ms(desks):
    primary, backup, _ = desks
    group = primary.group
    group.cut.add((primary.slot, backup.slot))
    flow(primary, 1)
    group.times.run(30)

    group.cut.clear()
    group.times.run(15)

    assert backup.node.snapshot.decided_op == primary.node.snapshot.decided_op


def test_the_engine_hears_of_a_right_to_act_that_ran_out_between_two_ticks(desks):
    primary, *backups = desks
    times, woken = primary.group.times, []
    primary.commit_log.listen(
        primary.told.append, lambda: woken.append(times.now_ns), primary.told.append
    )
    until_ns = primary.commit_log.may_act_until_ns
    for desk in backups:
        desk.sleep((until_ns - times.now_ns) / MS + 1)

    times.run((until_ns - times.now_ns) / MS + 2)

    assert not primary.node.replica.state.has_lost_right
    assert woken == [until_ns + MS + MS // 10]
    assert primary.commit_log.may_act_until_ns > times.now_ns
