"""A directory's member table and its own membership survive a restart."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.base.format_levels import OLDEST_LEVEL
from fusee.io.wal.bootstrap import BootstrapPoint, new_learner
from fusee.io.wal.files import format_directory
from fusee.log.superblock import BatchId, Role
from fusee.vr.ready import Save
from fusee.vr.reconfig.members import NON_VOTERS_FROM, MemberTable, is_replaced
from fusee.vr.state import Limits, ProtocolTiming
from tests.support.fakes.ram_device import RamDevice
from tests.support.groups.members import MEMBERS, MemberLog, member_device
from tests.support.logs import GROUP

NEW = replace(MEMBERS[1], address="elsewhere:7001", incarnation=b"another disk....")
NEXT = MemberTable(
    2, (MEMBERS[0], NEW, MEMBERS[2]), BatchId(7, b"the last batch.."), 4, OLDEST_LEVEL
)


def state_of(log):
    return log.opened.replica_state(ProtocolTiming(), Limits())


def test_a_table_is_durable_with_the_view_that_it_was_entered_with():
    device = member_device(slot=2)
    log = MemberLog(device)
    log.do(Save(4, 0, BatchId(), None, NEXT))
    # What was asked for before the epoch ended changes no table.
    log.do(Save(5, 0, BatchId(), None, replace(NEXT, epoch=1, members=MEMBERS)))

    state = state_of(MemberLog(device))
    assert (state.table, state.epoch, state.view, state.slot) == (NEXT, 2, 5, 2)
    assert state.has_vote


def test_a_learner_is_a_member_once_a_table_has_it():
    device = RamDevice()
    format_directory(device, new_learner(BootstrapPoint(GROUP), 1, MEMBERS, NEW), now_us=0)
    log = MemberLog(device)
    state = state_of(log)
    assert (state.slot, state.has_vote, state.was_member) == (NON_VOTERS_FROM + 1, False, False)
    assert log.opened.superblock.own == NEW
    assert not is_replaced(log.opened.superblock)

    log.do(Save(4, 0, BatchId(), None, NEXT))
    log = MemberLog(device)
    state = state_of(log)
    assert (state.slot, state.has_vote, state.was_member) == (1, True, True)
    assert (log.opened.superblock.role, log.opened.superblock.own) == (Role.VOTER, NEW)


def test_a_replaced_member_knows_that_it_is_none():
    device = member_device(slot=1)
    MemberLog(device).do(Save(4, 0, BatchId(), None, NEXT))

    log = MemberLog(device)
    state = state_of(log)
    assert (state.has_vote, state.was_member, state.non_voters) == (False, True, ())
    assert is_replaced(log.opened.superblock)
    assert log.opened.superblock.own == MEMBERS[1]


def test_the_replaced_are_guests_after_a_restart_until_the_epoch_has_begun():
    device = member_device(slot=2)
    MemberLog(device).do(Save(4, 0, BatchId(), None, NEXT))
    log = MemberLog(device)
    assert state_of(log).non_voters == (replace(MEMBERS[1], slot=NON_VOTERS_FROM + 1),)

    log.do(Save(4, 4, BatchId(), None, NEXT))
    assert state_of(MemberLog(device)).non_voters == ()
