"""A group of one has no peers, so its log is recovered like a standalone log (S-10)."""

from __future__ import annotations

import pytest

from fusee.base.errors import AcknowledgedDataLost
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.vr.state import Limits, ProtocolTiming
from tests.support.fakes.ram_device import RamDevice
from tests.support.groups.members import MEMBERS, MemberLog
from tests.support.logs import GROUP


def filled(count: int) -> MemberLog:
    device = RamDevice()
    format_directory(device, new_member(BootstrapPoint(GROUP), MEMBERS[:1], 0), now_us=0)
    log = MemberLog(device)
    log.write(count)
    return log


def with_damage(log: MemberLog, op: int) -> RamDevice:
    place = log.log._content.log.place_of(op)
    assert place is not None
    device = log.device.copy()
    device.garble(f"segment-{place.segment:012d}", place.offset)
    return device


def test_damage_behind_which_the_log_goes_on_is_refused_and_nothing_is_changed():
    device = with_damage(filled(5), 3)
    before = device.copy().content
    with pytest.raises(AcknowledgedDataLost, match="op 3.*no other replica"):
        MemberLog(device)
    assert device.content == before


def test_an_end_in_doubt_is_the_end_and_is_reported():
    log = MemberLog(with_damage(filled(5), 5))
    assert len(log.batches) == 4
    assert "op 5" in log.opened.reports[0]
    state = log.opened.replica_state(ProtocolTiming(), Limits())
    assert (state.head_op, state.unknown) == (4, None)
