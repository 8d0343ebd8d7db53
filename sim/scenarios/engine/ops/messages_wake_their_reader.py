"""A message from another run wakes the waiting run without a restart."""

from __future__ import annotations

from sim.harness.engine import EngineHarness
from sim.scenarios.engine.messages_are_whole import Letters


def play(play: EngineHarness) -> None:
    play.app(Letters("short"))
    play.finish()
