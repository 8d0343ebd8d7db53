"""After a jump of all clocks and a correction, a group has the real time (TM-3 to TM-8)."""

from __future__ import annotations

from sim.harness.clocks import HOUR_US, ClockHarness


def play(play: ClockHarness) -> None:
    play.run(play.episode(6 * HOUR_US, wrong_s=12))  # Retention checks every 10 s.
