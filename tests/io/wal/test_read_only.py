"""Recovery finds the newest remaining log of a group, and repairs it from the others."""

from __future__ import annotations

import pytest

from fusee.base.errors import DirectoryRefused
from fusee.io.wal.read_only import ReadOnlyLog, read_replica_log, read_whole
from fusee.log.superblock import Checkpoint
from fusee.vr.messages import NOTHING
from tests.support.fakes.ram_device import RamDevice
from tests.support.groups.members import MemberLog, chain, frames, garble, id_of, member_device
from tests.support.logs import filled

BATCHES = chain(NOTHING, 12, size=3_000)


def member(slot: int, view: int, batches=BATCHES) -> MemberLog:
    """A member that has been given a log by a view, and written a seal behind it."""
    log = MemberLog(member_device(slot))
    log.promise(view, 0)
    log.install(view, NOTHING, batches)
    log.promise(view, view, id_of(batches[-1]))
    log.seal()
    return log


def rotten(log: MemberLog, op: int) -> ReadOnlyLog:
    """What is left when one batch of a log has rotted."""
    log.rot(op)
    return read_replica_log(log.device)


def test_a_newer_log_view_counts_for_more_than_a_longer_log():
    long, new = member(1, 1), member(2, 2, BATCHES[:3])
    assert read_replica_log(new.device).rank > read_replica_log(long.device).rank


def test_a_log_is_read_whole_and_not_changed():
    log = member(1, 1)
    before = {name: bytes(data) for name, data in log.device.content.items()}
    remains = read_replica_log(log.device)
    assert list(remains.batches()) == BATCHES
    assert list(read_whole(log.device).batches) == BATCHES
    assert log.device.content == before


def test_a_damaged_batch_comes_from_whoever_has_that_very_batch():
    damaged = rotten(member(1, 1), 5)
    other = chain(id_of(BATCHES[3]), 8, mark=1)
    strangers = [read_replica_log(member(2, 1, [*BATCHES[:4], *other]).device)]
    assert damaged.last_op() == damaged.last_op(strangers) == 4
    assert list(damaged.batches(strangers)) == BATCHES[:4]

    others = [*strangers, rotten(member(2, 1), 7)]
    assert damaged.last_op(others) == 12
    assert list(damaged.batches(others)) == BATCHES


def test_a_gap_is_filled_from_another_copy():
    log = member(1, 1)
    for frame in [one for one in frames(log.device) if one.op in (5, 6, 7)]:
        garble(log.device, frame, 0)
    damaged = read_replica_log(log.device)

    assert (damaged.last_op(), damaged.hash_of(5)) == (4, None)
    assert list(damaged.batches([read_replica_log(member(2, 1).device)])) == BATCHES


def test_a_damaged_log_is_no_copy_of_its_group():
    log = member(1, 1)
    log.rot(5)
    with pytest.raises(DirectoryRefused, match="op 5: this log is damaged"):
        read_whole(log.device)


def test_a_lone_log_is_read_whole():
    log = filled(7)
    whole = read_whole(log.device)
    assert not whole.superblock.is_of_group
    assert (whole.begin, list(whole.batches)) == (NOTHING, log.batches)


def test_a_lone_log_that_was_let_go_of_says_where_it_begins():
    log = filled(30)
    last = log.batches[-1]
    assert log.log.trim(20, Checkpoint(last.op, last.hash)) > 0
    whole = read_whole(log.device)
    assert 0 < whole.begin.op < 20
    assert whole.begin == id_of(log.batches[whole.begin.op - 1])
    assert list(whole.batches) == log.batches[whole.begin.op :]


def test_damage_that_a_checkpoint_holds_is_where_a_log_begins():
    remains = rotten(member(1, 1), 5)
    remains.log.cover(7)
    assert (remains.begin, remains.last_op()) == (id_of(BATCHES[4]), 12)
    assert list(remains.batches()) == BATCHES[5:]
    assert remains.hash_of(5) == BATCHES[4].hash
    assert remains.hash_of(9) == BATCHES[8].hash
    assert remains.hash_of(13) is None


def test_a_directory_without_a_log_says_so():
    with pytest.raises(DirectoryRefused, match="never used"):
        read_replica_log(member_device())
    with pytest.raises(DirectoryRefused):
        read_replica_log(RamDevice())
