"""The log trims a batch only when the store would keep it through a power cut."""

from __future__ import annotations

from sim.harness.store import SECOND_US, StoreHarness


def play(play: StoreHarness) -> None:
    play.log.start("a")
    play.catch_up()
    play.run_for(60 * SECOND_US)
    assert play.base_op == 1, "the log has trimmed the batch"
    play.log.work("a")
    play.catch_up()

    play.crash(lambda images: images[0])
