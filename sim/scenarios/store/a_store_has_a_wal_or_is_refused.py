"""The disk fails while a new store is given its WAL: that is an error, and no other journal."""

from __future__ import annotations

from contextlib import suppress

from sim.harness.store_files import StoreFileHarness
from sim.store.world import Violation


def play(play: StoreFileHarness) -> None:
    play.at("sync", ".db")
    with suppress(Violation):
        play.open()

    play.restart()
