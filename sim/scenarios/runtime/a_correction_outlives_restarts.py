"""A wrong year at a start deletes nothing, and its correction survives restarts (TM-3, TM-4)."""

from __future__ import annotations

from sim.harness.clocks import HOUR_US, ClockHarness


def play(play: ClockHarness) -> None:
    play.fault = play.restart_all
    play.run(play.episode(365 * 24 * HOUR_US, at_restart=True))
