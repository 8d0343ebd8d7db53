"""Recovery of a log whose segment a full trim has ended far from the end of its file (S-27)."""

from __future__ import annotations

import pytest

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.limits import BLOCK_SIZE, KIB
from fusee.log.recovery.damage import SEARCH_BYTES
from fusee.log.segment import DATA_START, SegmentSizes, segment_name
from tests.support.fakes.ram_device import RamDevice
from tests.support.logs import open_log

SIZES = SegmentSizes(first_bytes=SEARCH_BYTES + 256 * KIB, next_bytes=64 * KIB)
FIRST, LAST_OFFSET = segment_name(1), DATA_START + BLOCK_SIZE


def ended_early():
    """Return a device with two batches in each of two segments, and what the second overwrote."""
    opened = open_log(RamDevice(), sizes=SIZES)
    opened.append()
    before = opened.device.read(FIRST, LAST_OFFSET, BLOCK_SIZE)
    opened.append()
    opened.log.full_trim.requested += 1
    opened.log.advance_full_trim()
    opened.log.prepare_ahead()
    opened.log.advance_full_trim()
    opened.append()
    opened.append()
    assert opened.log.segment == 2
    return opened.device, before


def test_the_log_continues_in_the_next_segment():
    device, _ = ended_early()

    assert [batch.op for batch in open_log(device, sizes=SIZES).batches] == [1, 2, 3, 4]


@pytest.mark.parametrize("is_lost_write", [False, True])
def test_the_loss_of_the_last_frame_before_that_end_is_noticed(is_lost_write):
    device, before = ended_early()

    if is_lost_write:
        device.write(FIRST, LAST_OFFSET, before)
    else:
        device.garble(FIRST, LAST_OFFSET)

    with pytest.raises(AcknowledgedDataLost, match="intact up to op 1"):
        open_log(device, sizes=SIZES)
