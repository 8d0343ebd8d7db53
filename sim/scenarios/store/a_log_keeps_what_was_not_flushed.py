"""The log keeps the batches that the store has only in the page cache (RS-5)."""

from __future__ import annotations

from sim.harness.store import StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a")
    play.catch_up()
    play.crash(lambda images: images[0])
