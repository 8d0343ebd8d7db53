"""The WAL is kept if a flush has lost the pages that were copied from it earlier (RS-37)."""

from __future__ import annotations

from sim.files.page_cache import EVERYTHING
from sim.harness.store_files import StoreFileHarness


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)
    play.add_large_run("large")
    play.at("sync", ".db")
    for _ in range(3):
        play.work(is_saved=True)
        play.check_cut(EVERYTHING)
    assert play.keeper.failure is not None
    play.heal()
