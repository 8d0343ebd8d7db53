"""After a clean close a seal proves the last batch, so damage to that batch is detected."""

from __future__ import annotations

from random import Random

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.limits import UNIT_SIZE
from sim.harness.engine import EngineHarness
from sim.scenarios.engine.a_failed_write_is_the_end import Steps


def play(play: EngineHarness) -> None:
    play.app(Steps())
    play.live()
    expect_sealed(play)


def expect_sealed(play: EngineHarness) -> None:
    file, offset = play.device.batches[-1]
    play.disk.garble(file, offset // UNIT_SIZE, Random(1))
    try:
        play.live()
    except AcknowledgedDataLost:
        return
    play.ledger.blame("opened, and its last batch is damaged")
