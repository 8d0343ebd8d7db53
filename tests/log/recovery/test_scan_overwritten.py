"""The scan detects an abandoned frame that reappears after it was overwritten (S-18)."""

from __future__ import annotations

import pytest

from fusee.base.limits import BLOCK_SIZE, UNIT_SIZE
from fusee.log.tags import BLOCK_UNITS
from tests.support.damage import Written, lost
from tests.support.groups.members import MemberLog, member_device


def test_a_lone_log_does_not_end_at_a_frame_that_came_back():
    log = Written()
    log.before = log.device.copy()
    log.garble_unit(0)
    second = log.reopen()
    second.append(200)
    second.append(200)

    log.lose_unit(*range(BLOCK_UNITS))

    assert "the disk lost a write" in str(lost(log))


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_member_does_not_deny_what_it_wrote_behind_a_frame_that_came_back(is_damaged: bool):
    device = member_device()
    batches = MemberLog(device).write(3)
    file, offset, _ = device.writes[-1]
    block = slice(offset, offset + BLOCK_SIZE)
    given_up = bytes(device.content[file][block])
    device.garble(file, offset)
    second = MemberLog(device)
    second.append(batches[2:])
    batches += second.write()

    device.content[file][block] = given_up
    if is_damaged:
        device.garble(file, block.stop + UNIT_SIZE)

    log = MemberLog(device)

    assert "the disk lost a write" in log.opened.rebuilt_for
    assert log.batches == batches
