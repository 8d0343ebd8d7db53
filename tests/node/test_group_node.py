"""The node of a group, without threads and in virtual time: what it does in which order."""

from __future__ import annotations

import pytest

from fusee.base.errors import EngineStopped
from fusee.engine.commit_log import BackupRole, Pressure, PrimaryRole, Stopped
from fusee.vr.checkpoint.store_duties import Damaged
from fusee.vr.messages import ExitView, Prepare
from fusee.vr.ready import Save, Write
from fusee.vr.state import ProtocolTiming
from fusee.vr.status import Cause
from tests.node.groups import MS, Group


@pytest.fixture
def group():
    return Group()


def test_what_the_primary_appends_is_committed_and_can_be_read_by_the_others(group):
    primary = group.primary()
    tickets = [primary.append(b"%d" % number) for number in range(3)]
    group.times.run(20)

    assert tickets == [1, 2, 3]
    assert primary.commit_log.committed == 3
    for desk in group.desks:
        assert [batch.op for batch in desk.commit_log.read(1, 1 << 20)] == desk.storage.writes


def test_a_batch_is_sent_to_the_others_before_its_own_write_begins(group):
    primary = group.primary()
    del primary.sent[:]
    primary.append(b"x")
    kinds = [type(item).__name__ for _, item in primary.sent]

    assert kinds == ["Prepare", "Prepare", "Write"]


def test_groups_that_come_while_two_batches_are_on_their_way_share_the_next(group):
    primary = group.primary()
    for number in range(20):
        primary.append(b"%d" % number)
    group.times.run(20)

    assert primary.commit_log.committed == 20
    assert len(primary.storage.writes) == 3


def test_nobody_leads_before_what_was_inherited_is_committed(group):
    old = group.primary()
    new = group.desks[(old.slot + 1) % 3]
    last = group.desks[(old.slot + 2) % 3]
    # The next primary has a batch of which it does not know whether it is decided.
    group.cut |= {(last.slot, old.slot), (old.slot, last.slot), (new.slot, old.slot)}
    old.append(b"inherited")
    group.times.run(5)
    assert new.storage.writes == [1]
    assert old.commit_log.committed == 0
    old.is_up = False
    # It becomes primary, but its log reaches nobody.
    group.times.run(1)
    leads: list[object] = []
    for _ in range(400):
        group.times.run(1)
        leads += [role for role in new.told if isinstance(role, PrimaryRole)]
        if leads:
            break

    assert leads[0].start_op == 2
    assert new.node.snapshot.decided_op == 1


def test_commits_come_before_the_role_that_ends_their_reign(group):
    old = group.primary()
    old.append(b"committed")
    group.times.run(10)
    group.isolate(old.slot)
    old.append(b"undecided")
    group.primary(but=old.slot)
    group.cut.clear()
    group.times.run(300)

    told = old.told[old.told.index(PrimaryRole(old.commit_log.reign, 1)) :]
    assert told[1] == 1
    assert isinstance(told[2], BackupRole)
    assert old.commit_log.take_undecided() == [[(0, b"undecided")]]
    assert old.commit_log.take_undecided() == []


def test_a_lost_reign_commits_nothing_though_its_batch_survives(group):
    old = group.primary()
    kept, cut = group.desks[(old.slot + 1) % 3], group.desks[(old.slot + 2) % 3]
    group.isolate(cut.slot)
    # One backup has the batch; its answer never arrives.
    group.cut.add((kept.slot, old.slot))
    old.append(b"survives")
    group.times.run(3)
    group.cut.clear()
    group.isolate(old.slot)
    new = group.primary(but=old.slot)
    group.cut.clear()
    group.times.run(500)

    assert new.node.snapshot.decided_op == 1
    assert [batch.op for batch in old.commit_log.read(1, 1 << 20)] == [1]
    assert not [item for item in old.told if isinstance(item, int)]
    assert old.commit_log.take_undecided() == [[(0, b"survives")]]
    assert old.commit_log.committed_op == 0


def test_a_primary_without_a_quorum_loses_its_right_before_another_leads(group):
    old = group.primary()
    group.isolate(old.slot)
    cut_ns = group.times.now_ns
    new = group.primary(but=old.slot)

    assert old.commit_log.may_act_until_ns <= cut_ns + 100 * MS
    assert old.commit_log.may_act_until_ns < group.times.now_ns < new.commit_log.may_act_until_ns
    assert old.commit_log.pressure is Pressure.STOP_STEPS


def test_a_primary_that_slept_may_not_act_until_its_quorum_has_answered_again(group):
    primary = group.primary()
    group.times.run(20)
    primary.sleep(110)
    group.times.run(110)
    assert primary.commit_log.may_act_until_ns < group.times.now_ns
    group.times.run(20)

    assert primary.commit_log.may_act_until_ns > group.times.now_ns
    assert primary.commit_log.pressure is Pressure.NONE
    assert [role for role in primary.told if isinstance(role, PrimaryRole)] == [
        primary.commit_log.role
    ]


def test_a_backup_that_slept_does_not_take_that_for_the_silence_of_its_primary(group):
    primary = group.primary()
    backup = group.desks[(primary.slot + 1) % 3]
    group.times.run(20)
    backup.sleep(400)
    group.cut.add((primary.slot, backup.slot))
    group.times.run(402)
    group.cut.clear()
    group.times.run(20)

    assert not [message for _, message in backup.sent if isinstance(message, ExitView)]


def test_a_handover_waits_for_the_commits_and_reaches_its_target(group):
    old = group.primary()
    target = group.desks[(old.slot + 2) % 3]
    old.append(b"ordered before")
    old.node.hand_over(target.slot)
    assert old.commit_log.pressure is Pressure.STOP_STEPS
    group.times.run(10)

    assert isinstance(target.commit_log.role, PrimaryRole)
    assert old.commit_log.take_undecided() == []
    assert old.told[old.told.index(old.commit_log.role) - 1] == 1
    assert old.node.tracker.history[-1].cause is Cause.HANDOVER


def test_what_a_function_brings_after_the_end_is_taken_and_never_commits(group):
    old = group.primary()
    old.node.stop(None)
    ticket = old.append(b"late")
    group.times.run(50)

    assert old.commit_log.committed < ticket


def test_who_follows_hears_of_a_new_primary_and_again_when_that_can_be_asked(group):
    old = group.primary()
    group.times.run(20)
    target, third = (group.desks[(old.slot + step) % 3] for step in (1, 2))
    old.node.hand_over(target.slot)
    role = BackupRole(old.commit_log.reign + 1, target.slot)
    while role not in third.told:
        group.times.run(0.05)
    assert third.told.count(role) == 1
    group.times.run(5)

    assert third.told.count(role) == 2


def test_a_primary_that_ends_hands_over_to_whoever_misses_the_least(group):
    old = group.primary()
    behind, ahead = ((old.slot + step) % 3 for step in (1, 2))
    group.times.run(20)
    group.cut.add((old.slot, behind))
    old.append(b"only one of them has it")
    group.times.run(2)
    group.cut.clear()
    begun = []
    old.commit_log.hand_over(None, lambda: begun.append(old.commit_log.role))
    group.times.run(10)

    assert isinstance(group.desks[ahead].commit_log.role, PrimaryRole)
    assert begun == [BackupRole(group.desks[ahead].commit_log.reign, ahead)]


def test_a_drained_member_gives_the_lead_to_another_one_and_never_takes_it(group):
    old = group.primary()
    drained = group.desks[(old.slot + 1) % 3]
    drained.node.replica.state.is_drained = True
    old.node.hand_over(drained.slot)
    group.times.run(40)

    assert group.primary().slot != drained.slot
    assert not [role for role in drained.told if isinstance(role, PrimaryRole)]

    drained.node.replica.state.is_drained = False
    group.primary().node.hand_over(drained.slot)
    group.times.run(40)
    assert isinstance(drained.commit_log.role, PrimaryRole)


def test_a_lead_that_comes_back_to_a_drained_member_stays_there(group):
    old = group.primary()
    gone, *left = (group.desks[(old.slot + step) % 3] for step in (1, 2, 0))
    for desk in left:
        desk.node.replica.state.is_drained = True
    gone.is_up = False
    old.node.hand_over(left[0].slot)
    group.times.run(3_000)

    leads = [desk for desk in left if isinstance(desk.commit_log.role, PrimaryRole)]
    assert len(leads) == 1
    leads[0].append(b"goes on")
    group.times.run(5)
    assert leads[0].commit_log.committed == 1


def test_a_lead_that_went_round_while_nothing_was_written_makes_nobody_wait_longer(group):
    for _ in range(6):
        primary = group.primary()
        primary.node.hand_over((primary.slot + 1) % 3)
        group.times.run(40)
    primary = group.primary()
    gone = group.desks[(primary.slot + 1) % 3]
    gone.is_up = False
    primary.node.hand_over(gone.slot)
    group.times.run(3 * ProtocolTiming().silence_ns // MS)

    assert group.primary() is not gone


def test_operators_can_have_a_quorum_leave_a_view_and_one_backup_alone_changes_nothing(group):
    old = group.primary()
    group.times.run(20)
    first, second = (desk for desk in group.desks if desk is not old)
    first.node.leave_view(old.commit_log.reign)
    group.times.run(1_000)  # So long a replica may take to hear an operator.
    assert isinstance(old.commit_log.role, PrimaryRole)
    second.node.leave_view(old.commit_log.reign)
    group.times.run(20)

    assert isinstance(old.commit_log.role, BackupRole)
    assert second.node.tracker.history[-1].cause is Cause.OPERATOR


def test_a_view_that_begins_after_a_decision_by_hand_is_told_as_that(group):
    old = group.primary()
    group.times.run(20)
    old.node.hand_over(next(desk.slot for desk in group.desks if desk is not old))
    old.node.tracker.note_decision()
    group.times.run(20)
    assert old.node.tracker.history[-1].cause is Cause.DECISION


def test_a_view_does_not_end_because_of_what_has_changed_nothing_an_hour_before(group):
    old = group.primary()
    group.times.run(20)
    first, second = (desk for desk in group.desks if desk is not old)
    first.node.on_disconnected(old.slot)
    group.times.run(1_000)
    second.node.tracker.asked_by = "anna"
    second.node.leave_view(old.commit_log.reign)
    group.times.run(3_000)
    assert isinstance(old.commit_log.role, PrimaryRole)
    old.node.hand_over(first.slot)
    group.times.run(20)

    begun = [desk.node.tracker.history[-1] for desk in (old, first, second)]
    assert [one.cause for one in begun] == [Cause.HANDOVER, Cause.OTHERS, Cause.OTHERS]
    assert {one.by for one in begun} == {""}


def test_the_lead_goes_to_nobody_who_waits_for_a_store_himself(group):
    old = group.primary()
    waiting, ready = (group.desks[(old.slot + step) % 3] for step in (1, 2))
    group.times.run(20)
    assert old.node.handover_policy.best() == waiting.slot
    for desk in (old, waiting):
        desk.node.on_store(Damaged(1))
    group.times.run(20)

    assert old.node.handover_policy.best() == ready.slot


def test_a_primary_knows_how_far_the_others_are_behind(group):
    primary = group.primary()
    primary.append(b"x")
    group.times.run(20)
    group.isolate(primary.slot)
    primary.append(b"y" * 1000)
    group.times.run(7)

    status = primary.node.tracker.status()
    assert status.is_leading
    assert (status.head_op, status.commit_op) == (2, 1)
    for peer in status.peers:
        assert (peer.acked_op, peer.lag, peer.lag_ms) == (1, 1, 7)
        assert 1000 < peer.lag_bytes < 2000


def test_a_primary_sees_a_lag_after_a_correction_of_the_time(group):
    primary = group.primary()
    primary.commit_log.set_offset(6 * 3_600_000_000)
    group.isolate(primary.slot)
    for _ in range(2):
        primary.append(b"x")
        group.times.run(7)

    assert [peer.lag_ms for peer in primary.node.tracker.status().peers] == [14, 14]


def test_a_lag_grows_on_an_idle_primary_after_a_correction_of_the_time(group):
    primary = group.primary()
    primary.commit_log.set_offset(6 * 3_600_000_000)
    late = (primary.slot + 1) % 3
    group.isolate(late)
    primary.append(b"x")

    group.times.run(5_000)

    [peer] = (peer for peer in primary.node.tracker.status().peers if peer.slot == late)
    assert 4_900 <= peer.lag_ms <= 5_000


def test_an_engine_that_is_late_gets_a_batch_that_has_rotted_since_its_log_was_opened(group):
    primary = group.primary()
    for _ in range(18):  # More than anybody keeps in memory.
        primary.append(bytes(1_000_000))
        group.times.run(5)
    late = group.desks[(primary.slot + 1) % 3]
    late.storage.disk.rot_late(1)

    assert late.commit_log.read(1, 1) == []
    group.times.run(100)

    assert [batch.op for batch in late.commit_log.read(1, 1)] == [1]


@pytest.mark.parametrize("is_instant", [False, True])
def test_a_disk_that_fails_stops_the_node_once_and_for_good(is_instant):
    group = Group(is_instant=is_instant)
    primary = group.primary()
    primary.storage.fails = OSError(5, "Input/output error")
    primary.append(b"x")
    group.times.run(1)
    sent = len(primary.sent)
    group.times.run(50)

    stopped = [item for item in primary.told if isinstance(item, Stopped)]
    assert [one.reason for one in stopped] == [primary.storage.fails]
    assert primary.commit_log.role is stopped[0]
    assert len(primary.sent) == sent
    assert primary.commit_log.may_act_until_ns == 0


def test_a_log_that_failed_while_nobody_waited_stops_the_node_with_its_own_reason(group):
    primary, cause = group.primary(), OSError(5, "Input/output error")
    primary.node.stop(EngineStopped("the log has stopped", cause))

    assert primary.commit_log.stopped.reason is cause


def test_a_broken_belief_stops_the_node(group):
    primary = group.primary()
    primary.node.on_message(0, Prepare(epoch=1, view=99, batch=b"", commit=None))
    assert primary.commit_log.stopped is None
    primary.node.replica.state.saved_view += 99
    primary.node.on_tick()

    assert isinstance(primary.commit_log.stopped.reason, AssertionError)


def test_duties_may_end_while_they_are_submitted():
    group = Group(is_instant=True)
    primary = group.primary()
    for number in range(200):
        primary.append(b"%d" % number)
    group.times.run(50)

    assert primary.commit_log.committed == 200
    assert [type(duty) for duty in primary.storage.submitted[:2]] == [Save, Save]
    assert isinstance(primary.storage.submitted[-1], Write)
