"""Workers return to the real time with their server (TM-4)."""

from __future__ import annotations

from sim.harness.clocks import HOUR_US, ServerClockHarness


def play(play: ServerClockHarness) -> None:
    play.run(play.episode(365 * 24 * HOUR_US, at_restart=True))
