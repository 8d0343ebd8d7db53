"""Pages that an early write-back has lost are never counted as durable (RS-36)."""

from __future__ import annotations

from sim.files.page_cache import EVERYTHING
from sim.harness.store_files import StoreFileHarness


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)
    for ending in (".db", "-wal"):
        play.add_large_run(f"large{ending}")
        play.at("write-back", ending)
        for _ in range(3):
            play.work(is_saved=True)
            play.check_cut(EVERYTHING)
        assert play.keeper.failure is not None
        play.heal()
