"""The checkers of a group detect broken states at the moments when they run."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from fusee.log import superblock
from fusee.log.batch import build_batch
from fusee.log.segment import segment_name
from fusee.vr.messages import PrepareOk
from sim.harness.checkpoint import CheckpointHarness
from sim.harness.protocol import ProtocolHarness, RealLogHarness
from sim.harness.reconfig import ReconfigHarness
from sim.protocol.bounds import check_queues, left_over
from sim.protocol.convergence import VIEWS_MAX, ConvergenceChecker
from sim.protocol.disk import GROUP, Frame
from sim.protocol.disk_images import check_superblock
from sim.protocol.violation import Violation


def led(play: ProtocolHarness, batches: int = 2) -> tuple[int, int, int]:
    """Return the primary and the backups of a group that has decided something."""
    leader = play.lead()
    play.decide(leader, batches)
    first, second = play.others(leader)
    return leader, first, second


def other_than(frame: Frame) -> Frame:
    batch = frame.batch
    return Frame(build_batch(GROUP, 1, batch.view, batch.op, batch.prev, 0, 0, [(0, b"other")]))


def test_a_batch_that_one_disk_holds_is_not_decided():
    play = ProtocolHarness()
    leader, backup, _ = led(play)
    play.isolate(leader)
    play.decide(leader)
    lie = replace(play.said(backup, PrepareOk)[-1], durable=play.members[leader].disk.id_at(3))

    with pytest.raises(Violation, match=r"decides op 3, and the disks of \[\d, \d\] lack it"):
        play.members[leader].receive(backup, lie)


def test_no_view_begins_without_what_was_decided_though_nothing_is_ordered_in_its_place():
    play = ProtocolHarness()
    witness = play.lose_witness()
    del play.members[witness].disk.frames[1:]
    for member in play.members:
        if member.is_up:
            member.state.remembered.clear()
            member.state.acked = ()
    play.mend()
    play.start(witness)

    with pytest.raises(Violation, match=r"begins view \d+ without op 2"):
        play.lead()


def test_a_log_that_is_installed_agrees_with_the_others_of_its_view():
    play = ProtocolHarness()
    leader, first, late = led(play)
    play.isolate(late)
    play.members[leader].hand_over(first)
    play.lead(other_than=leader)
    frames = play.members[leader].disk.frames
    play.crash(leader)
    frames[-1] = other_than(frames[-1])
    play.mend()

    with pytest.raises(Violation, match=f"op 2: the logs of members {late} and {leader} differ"):
        play.pass_time(100)


def test_a_log_that_is_taken_up_is_the_one_on_the_disk():
    play = ProtocolHarness()
    leader, first, _ = led(play)
    frames = play.members[first].disk.frames
    frames.append(frames[-1])
    play.members[leader].hand_over(first)

    with pytest.raises(Violation, match="its disk has another"):
        play.pass_time(100)


def test_a_member_does_not_come_back_in_an_earlier_epoch():
    play = ReconfigHarness()
    leader, stays, goes = led(play)
    table = play.table
    play.ask(leader, play.blank(goes))
    play.turn(stays)
    play.crash(stays)
    play.members[stays].disk.table = table

    with pytest.raises(Violation, match="went back from epoch 2"):
        play.start(stays)


def test_an_epoch_has_one_table():
    play = ProtocolHarness()
    _, backup, _ = led(play)
    play.crash(backup)
    disk = play.members[backup].disk
    disk.table = replace(disk.table, start=disk.id_at(1))

    with pytest.raises(Violation, match="another table for epoch 1"):
        play.start(backup)


def test_no_more_batches_wait_for_the_one_before_than_a_window():
    play = ProtocolHarness()
    member = play.members[led(play)[1]]
    batch = member.disk.frames[-1].batch
    member.state.early.update(dict.fromkeys(range(4, 4 + play.plan.window), batch))
    check_queues(member)
    member.state.early[100] = batch

    with pytest.raises(Violation, match="9 batches that are early"):
        check_queues(member)
    assert left_over(member) == ["early batches"]


class LoggedCheckpoints(RealLogHarness, CheckpointHarness):
    """Marks, and real logs that are let go of."""


def test_a_file_of_the_log_that_nobody_needs_is_left_over():
    play = LoggedCheckpoints()
    leader, *_ = led(play, batches=40)
    member = play.members[leader]
    assert not member.disk.has_trimmed(40)
    for _ in range(2):
        play.mark(leader)
    play.pass_time(30)
    assert left_over(member) == []

    member.disk.platters.add(segment_name(1), bytearray())

    assert left_over(member) == ["old log"]


def test_a_group_without_faults_goes_through_few_views():
    play, gathering = ProtocolHarness(), ConvergenceChecker()
    leader = play.lead()
    gathering.begin(play.checkers.views)
    for count in range(VIEWS_MAX + 1):
        assert gathering.count(play.checkers.views) == count
        play.members[leader].hand_over((leader + 1) % 3)
        leader = play.lead(other_than=leader)

    with pytest.raises(Violation, match=f"gone through {VIEWS_MAX + 1} views"):
        gathering.count(play.checkers.views)


def test_a_copy_of_a_disk_is_judged_and_its_member_does_not_notice():
    play = RealLogHarness()
    leader, backup, _ = led(play)
    disk = play.members[backup].disk
    earlier = disk.platters.clone()
    disk.clone(Random(0)).boot()
    play.decide(leader)
    assert (disk.boots, len(disk.frames)) == (1, 3)

    disk.platters.set_back(earlier)

    with pytest.raises(Violation, match=r"2 batches.*and should say\n.*3 batches"):
        disk.clone(Random(0)).boot()


def test_a_damaged_copy_of_the_superblock_is_missed_until_an_opening_has_repaired_it():
    play = RealLogHarness()
    _, backup, _ = led(play)
    platters = play.members[backup].disk.platters
    platters.make_unreadable(superblock.FILE, 0)

    with pytest.raises(Violation, match=r"copies \[0\] of its superblock"):
        check_superblock(platters, backup)
    play.crash(backup)
    play.start(backup)
    check_superblock(platters, backup)
