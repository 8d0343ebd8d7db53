"""RS-5: what the store has only in the memory of its machine stays in the log."""

from __future__ import annotations

from sim.harness.store import StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a")
    play.catch_up()
    play.crash(lambda images: images[0])
