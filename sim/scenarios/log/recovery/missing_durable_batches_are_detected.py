"""A log refuses to open without a batch that a later frame proves durable."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    for _ in range(3):
        play.append(900)
    play.garble(2, 0, 1)
    play.expect_refusal(AcknowledgedDataLost)
