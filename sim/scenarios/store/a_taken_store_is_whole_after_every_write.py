"""Power is cut at each write of staging, building and exchanging a store (C-13, RS-28)."""

from __future__ import annotations

from sim.harness.store_files import StoreFileHarness


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)
    play.work(is_saved=False)

    with play.cut_everywhere(operations_min=30):
        assert play.take()
