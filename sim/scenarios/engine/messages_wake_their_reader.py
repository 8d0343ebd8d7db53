"""A run that waits for a message of another run goes on when it comes, in the same process."""

from __future__ import annotations

from sim.harness.engine import EngineHarness
from sim.scenarios.engine.messages_are_whole import Letters


def play(play: EngineHarness) -> None:
    play.app(Letters("short"))
    play.finish()
