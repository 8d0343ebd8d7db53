"""The savepoint survives a failed flush after which the cache drops transactions (RS-29)."""

from __future__ import annotations

from sim.harness.store_files import StoreFileHarness


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)
    play.work(is_saved=False)
    play.volume.shows_lost_writes = False
    play.at("sync", "-wal")
    play.work(is_saved=True)
    assert play.keeper.failure is not None

    play.close()

    play.check_cut(None)
