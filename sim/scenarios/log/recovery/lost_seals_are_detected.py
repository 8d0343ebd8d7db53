"""An open does not silently drop the batch after a seal that the disk has lost (S-7)."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.lose_seal()
    play.append()
    play.expect_refusal(AcknowledgedDataLost)
