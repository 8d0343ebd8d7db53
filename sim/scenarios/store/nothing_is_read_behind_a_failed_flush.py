"""Nothing is read after a failed flush, when the cache may show old WAL frames (RS-30)."""

from __future__ import annotations

from contextlib import suppress

from fusee.base.errors import RunStoreDamaged
from sim.harness.store import SECOND_US
from sim.harness.store_files import StoreFileHarness
from sim.scenarios import ScenarioFailed


def play(play: StoreFileHarness) -> None:
    def turn(*, is_saved: bool) -> None:
        play.log.work("a")
        play.commit(is_mark=is_saved)
        play.run_for(SECOND_US)

    play.open()
    play.log.start("a")
    turn(is_saved=True)
    turn(is_saved=False)
    turn(is_saved=True)
    turn(is_saved=False)  # The WAL restarts, with the same pages in the same places.
    applied = play.log.runs["a", 1].journal
    play.volume.shows_lost_writes = False
    play.at("sync", "-wal")
    turn(is_saved=True)
    assert play.keeper.failure is not None

    with suppress(RunStoreDamaged):
        found = play.keeper.index.find("a")
        if found is None or found.journal != applied:
            raise ScenarioFailed("an older run is read, whose checksums are sound")
