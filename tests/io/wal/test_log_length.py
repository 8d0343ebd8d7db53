"""A replica keeps a longer log while a peer lags, and trims it afterwards."""

from __future__ import annotations

from fusee.base.limits import STORAGE_RESERVE_BYTES
from fusee.log.segment import SegmentSizes
from fusee.log.superblock import Checkpoint
from fusee.vr.ready import Keep
from tests.support.groups.members import MemberLog, member_device
from tests.support.logs import SMALL

SHORT = SegmentSizes(SMALL.first_bytes, SMALL.next_bytes, kept_bytes=8 * SMALL.next_bytes)
"""A log of which four segments stay, and 64 for who is late."""


def long_log() -> tuple[MemberLog, Checkpoint]:
    log = MemberLog(member_device(), sizes=SHORT)
    log.write(200, size=9_000)
    return log, Checkpoint(log.log.head.op, log.log.head.hash)


def test_a_log_that_was_long_for_a_late_replica_gives_its_space_back_in_turns():
    log, checkpoint = long_log()
    written = log.device.files()
    log.do(Keep(checkpoint, checkpoint.op, is_awaited=True))
    assert log.device.files() == written

    for turn in range(10):
        log.do(Keep(checkpoint, checkpoint.op))
        assert turn > 0 or 0 < log.log._content.log.base.op < 60
    assert len(log.device.files()) < len(written) / 2

    again = log.again()
    assert again.log.head == checkpoint.at
    again.write(200, size=9_000)
    assert again.again().log.head == again.log.head


def test_a_log_is_long_for_a_late_replica_only_where_that_leaves_room():
    log, checkpoint = long_log()
    log.device.free = STORAGE_RESERVE_BYTES + SHORT.kept_bytes
    log.do(Keep(checkpoint, checkpoint.op, is_awaited=True))
    assert log.log._content.log.base.op > 0

    log.device.free = 0  # Then it does not wait for turns, either.
    log.do(Keep(checkpoint, checkpoint.op))
    assert checkpoint.op - log.log._content.log.base.op < 30
