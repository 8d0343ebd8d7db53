"""A truncated segment is detected, although no later frame is left to prove the loss."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.limits import UNIT_SIZE
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.append()
    name, unit = play.frame(2)
    play.disk.cut_short(name, unit * UNIT_SIZE)
    play.expect_refusal(AcknowledgedDataLost)
