"""Power is cut at each write of a compaction, with and without a reader in its way (RS-51)."""

from __future__ import annotations

from sim.harness.store_files import StoreFileHarness
from sim.scenarios import ScenarioFailed


def play(play: StoreFileHarness) -> None:
    play.open()
    compactor = play.compactor
    for _ in range(3):
        play.work(is_saved=True)

    with play.cut_everywhere(operations_min=100):
        play.work(is_saved=False)
        play.compact()
        if compactor.is_running:
            raise ScenarioFailed("the compaction has not ended")
        play.work(is_saved=False)
        play.transfer.is_wanted = True
        play.work(is_saved=True)
        play.compact()
        if not compactor.waits_for_readers:
            raise ScenarioFailed("the snapshot has not kept the WAL")
        play.work(is_saved=True)  # The mark drops the snapshot.
        play.work(is_saved=False)
        if compactor.is_running or compactor.error:
            raise ScenarioFailed(f"the compaction has not succeeded: {compactor.error}")

    play.restart()
