"""The disk fills up between a transaction and its savepoint, which is retried (RS-35)."""

from __future__ import annotations

from sim.files.page_cache import EVERYTHING
from sim.harness.store import SECOND_US
from sim.harness.store_files import StoreFileHarness
from sim.scenarios import ScenarioFailed


def play(play: StoreFileHarness) -> None:
    play.open()
    play.work(is_saved=True)

    def fill_the_disk(operation: str, name: str) -> bool:
        play.volume.is_full |= operation == "write-back"
        return False

    play.volume.fails = fill_the_disk
    play.add_large_run("large")
    play.work(is_saved=True)
    assert play.keeper.failure is not None
    play.heal()
    play.run_for(5 * SECOND_US)

    if play.base_op != len(play.log.batches):
        raise ScenarioFailed(f"the savepoint was not made: {play.keeper.failure!r}")
    play.check_cut(EVERYTHING)
