"""Power is cut at each write of a transaction, a savepoint, an export and a close (RS-3, RS-5)."""

from __future__ import annotations

from sim.harness.store_files import StoreFileHarness


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)

    with play.cut_everywhere(operations_min=100):
        play.work(is_saved=False)
        play.transfer.is_wanted = True
        play.work(is_saved=True)
        play.work(is_saved=True)  # Its snapshot is dropped, and the WAL begins anew.
        play.transfer.is_wanted = True
        play.work(is_saved=True)
        play.work(is_saved=False)
        assert play.give()
        play.keeper.close()

    play.restart()
