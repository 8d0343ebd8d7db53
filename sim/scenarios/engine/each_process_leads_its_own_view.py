"""No two processes write in one view, so a forgotten batch cannot pass for a new one."""

from __future__ import annotations

from sim.harness.engine import EngineHarness
from sim.scenarios.engine.a_failed_write_is_the_end import Steps


def play(play: EngineHarness) -> None:
    play.app(Steps())
    play.at(record="Scheduled", position=1).crash("landed")
    play.live()
    play.at(record="Scheduled", position=3).crash("torn", seed=3)
    play.live()
    play.finish()
