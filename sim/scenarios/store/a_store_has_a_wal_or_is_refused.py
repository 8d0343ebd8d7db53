"""A disk error while enabling the WAL is an error, not a switch to another journal mode."""

from __future__ import annotations

from contextlib import suppress

from sim.harness.store_files import StoreFileHarness
from sim.store.world import Violation


def play(play: StoreFileHarness) -> None:
    play.at("sync", ".db")
    with suppress(Violation):
        play.open()

    play.restart()
