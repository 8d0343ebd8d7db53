"""A segment that a crash left out of the superblock is added, so its loss is detected."""

from __future__ import annotations

from random import Random

from fusee.base.errors import AcknowledgedDataLost
from fusee.log.segment import segment_name
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.device.crash_after(1, Random(1))
    play.prepare()
    assert play.device.is_off, "power was lost before the segment was noted"
    assert segment_name(2) in play.disk.names
    play.expect_opening()
    play.fill()
    play.append()
    del play.disk.names[segment_name(2)]
    play.expect_refusal(AcknowledgedDataLost)
