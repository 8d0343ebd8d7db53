"""After a failed flush, the next process does not build on data that only the cache has (RS-29)."""

from __future__ import annotations

from sim.files.page_cache import EVERYTHING
from sim.harness.store_files import StoreFileHarness


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)
    play.work(is_saved=False)
    play.at("sync", "-wal")
    play.work(is_saved=True)
    assert play.keeper.failure is not None
    (mark,) = play.volume.directory.glob("*-damaged")
    mark.unlink()  # As if a kill had come first; nor does a close or an opening leave one.
    play.restart()
    saved_op = play.base_op
    play.at("write", ".db")  # So the savepoint is in the WAL alone.
    play.work(is_saved=True)
    assert play.base_op > saved_op

    play.check_cut(EVERYTHING)
