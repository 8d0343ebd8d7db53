"""The store alone knows when a parked run is due, or that it has been woken."""

from __future__ import annotations

from sim.harness.store import HOUR_US, StoreHarness


def play(play: StoreHarness) -> None:
    for name in ("sleeps", "waits", "gets a signal"):
        play.log.start(name)
        play.log.park(name, 0 if name == "waits" else play.log.now_us + HOUR_US)
    play.catch_up()
    play.check()

    play.log.work("gets a signal")
