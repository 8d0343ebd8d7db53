"""A dropped frame that reappears in place of two acknowledged ones is detected (S-18)."""

from __future__ import annotations

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.limits import BLOCK_SIZE, UNIT_SIZE
from sim.harness.standalone_log import StandaloneLogHarness


def play(play: StandaloneLogHarness) -> None:
    play.open()
    play.append()
    play.append()
    name, unit = play.frame(2)
    given_up = play.disk.names[name].held(unit * UNIT_SIZE, BLOCK_SIZE)
    play.garble(2, 0)
    play.expect_opening()
    play.append(200)
    play.append(200)
    play.expect_opening()  # S-7 would also detect a frame of the newest boot.
    play.disk.names[name].put(unit * UNIT_SIZE, given_up)
    play.expect_refusal(AcknowledgedDataLost)
