"""Runs are numbered by start time, not by their position in a batch."""

from __future__ import annotations

from sim.harness.store import StoreHarness


def play(play: StoreHarness) -> None:
    for n in range(20):
        play.log.start(f"{n}")
        play.log.now_us += 1
