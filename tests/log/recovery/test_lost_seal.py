"""A seal that the disk reports as durable and does not store hides no later batch (S-7)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.log.recovery.standalone_scan import LogScan
from tests.support.damage import Written, lost
from tests.support.groups.members import MemberLog, member_device


def lose_seal(log):
    before = log.device.copy()
    log.seal()
    file, offset, size = log.device.writes[-1]
    log.device.content[file][offset : offset + size] = before.content[file][offset : offset + size]


@pytest.mark.parametrize("is_reopened", [False, True])
def test_the_next_batch_proves_the_loss_wherever_the_segment_ends(is_reopened):
    crossings = 0
    for count in range(1, 40):
        log = Written(count)
        opened = log.reopen() if is_reopened else log.opened
        opened.log.prepare_ahead(is_needed=True)
        lose_seal(opened)
        seal_file = log.device.writes[-1][0]
        opened.append()
        file, offset, _ = log.device.writes[-1]
        crossings += file != seal_file

        text = str(lost(log))

        assert "the disk lost a seal" in text
        assert f"witness: {file}, byte {offset}, op {count + 1}" in text
    assert crossings


def test_a_lost_seal_at_the_end_does_no_harm():
    log = Written()
    lose_seal(log.opened)

    end = log.reopen().end

    assert (end.op, end.is_certain) == (3, True)


def test_a_log_that_an_earlier_release_has_opened_since_the_loss_still_opens():
    log = Written()
    lose_seal(log.opened)
    log.opened.append()
    superblock = log.opened.log.superblock
    booted = replace(superblock, boot_count=superblock.boot_count + 1)

    scan = LogScan(log.device.read, log.device.files(), booted)

    assert [batch.op for batch in scan.batches()] == [1, 2, 3]


def test_a_replica_keeps_the_batch():
    log = MemberLog(member_device())
    batches = log.write(2)
    lose_seal(log)
    batches += log.write()

    assert log.again().batches == batches
