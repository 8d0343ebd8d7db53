"""A journal has plain chunks below format level 6, and compressed ones after it (RS-40, RS-41)."""

from __future__ import annotations

from fusee.base.format_levels import FormatLevel
from sim.harness.store import STATEMENTS, StoreHarness
from sim.store.store_checker import saved_bytes


def _work(play: StoreHarness, *names: str) -> None:
    for name in names * 20:
        play.log.work(name, b"an order " * 250)


def play(play: StoreHarness) -> None:
    play.log.format_level = FormatLevel.COMPRESSED_CHUNKS - 1
    play.log.start("old")
    _work(play, "old")
    play.check()

    play.log.format_level = FormatLevel.COMPRESSED_CHUNKS
    play.log.start("new")
    for statement in range(0, STATEMENTS, 3):
        _work(play, "new", "old")
        play.lose_power(statement)
    play.check()
    assert saved_bytes(play.disk.connect()) > 0
