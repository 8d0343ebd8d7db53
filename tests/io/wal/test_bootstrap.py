"""A lone engine's directory becomes the first member of a group, and nothing of it is lost."""

from __future__ import annotations

import msgspec
import pytest

from fusee.base.errors import DirectoryRefused
from fusee.io.wal.bootstrap import BootstrapPoint, create_group_from_log, new_member
from fusee.io.wal.files import format_directory
from fusee.log.superblock import BatchId, Checkpoint
from tests.support.fakes.ram_device import RamDevice
from tests.support.groups.members import MEMBERS, MemberLog
from tests.support.logs import INCARNATION, filled, open_log

TABLE = (msgspec.structs.replace(MEMBERS[0], incarnation=INCARNATION), *MEMBERS[1:])


def founded() -> tuple[RamDevice, BootstrapPoint, list]:
    log = filled(12)
    again = open_log(log.device)
    return log.device, create_group_from_log(log.device, TABLE), again.batches


def test_a_lone_log_becomes_that_of_slot_0():
    device, group, batches = founded()
    log = MemberLog(device)
    superblock = log.opened.superblock
    assert log.batches == batches
    assert group.head == BatchId(batches[-1].op, batches[-1].hash)
    assert (superblock.slot, superblock.epoch, superblock.members) == (0, 1, TABLE)
    assert superblock.view % 3 == 0
    assert superblock.view > superblock.log_view
    log.write(3)
    assert len(log.again().batches) == len(batches) + 3


def test_founding_does_not_lower_the_format_level():
    device = filled(12).device
    open_log(device)

    with pytest.raises(DirectoryRefused, match="the group would be at level 1"):
        create_group_from_log(device, TABLE, format_level=1)


def test_it_cannot_be_opened_alone_any_more():
    device, _, _ = founded()
    with pytest.raises(DirectoryRefused, match="member of a group"):
        open_log(device)
    with pytest.raises(DirectoryRefused, match="member of a group"):
        create_group_from_log(device, TABLE)


def test_the_others_cannot_speak_about_what_they_never_had():
    _, group, batches = founded()
    device = RamDevice()
    format_directory(device, new_member(group, TABLE, 1), now_us=0)
    for _ in range(2):
        unknown = MemberLog(device).opened.superblock.unknown
        assert unknown is not None
        assert (unknown.op, unknown.last_op) == (1, len(batches))


def test_a_log_that_was_let_go_of_needs_the_checkpoint_of_its_end():
    log = filled(30)
    last = log.batches[-1]
    checkpoint = Checkpoint(last.op, last.hash, b"c" * 16)
    assert log.log.trim(20, checkpoint) > 0
    device = open_log(log.device).device
    for wrong in (Checkpoint(), msgspec.structs.replace(checkpoint, op=last.op - 1)):
        with pytest.raises(DirectoryRefused, match="has not reached the log's end, batch 30"):
            create_group_from_log(device, TABLE, wrong)
    create_group_from_log(device, TABLE, checkpoint)
    assert MemberLog(device).opened.superblock.checkpoint == checkpoint


def test_a_member_table_that_does_not_fit_changes_nothing():
    device = filled(2).device
    before = {name: bytes(data) for name, data in device.content.items()}
    with pytest.raises(DirectoryRefused, match="another directory"):
        create_group_from_log(device, MEMBERS)
    with pytest.raises(ValueError, match="one, three or five"):
        create_group_from_log(device, TABLE[:2])
    assert device.content == before
