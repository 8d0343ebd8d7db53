"""Numbers are given by time of start, not by where in the batch a run stands."""

from __future__ import annotations

from sim.harness.store import StoreHarness


def play(play: StoreHarness) -> None:
    for n in range(20):
        play.log.start(f"{n}")
        play.log.now_us += 1
