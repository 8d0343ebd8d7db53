"""A log never ends before the position that the superblock recorded at the view's start."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append(900)
    play.append(900)
    play.device.power_off()
    play.open()
    play.lead()
    play.garble(2, 0)
    play.expect_refusal(AcknowledgedDataLost)
