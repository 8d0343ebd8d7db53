"""An export samples from all runs without holding them in memory."""

from __future__ import annotations

import tracemalloc
from typing import TYPE_CHECKING

from fusee.base.ids import Ordinal
from fusee.base.limits import MIB
from fusee.engine.runs.run_state import FinishedRun
from fusee.log.superblock import Origin
from fusee.offline.clone import copy_store
from fusee.offline.export import choose, export_sample
from fusee.record.kinds import SignalReceived, Status
from fusee.store.location import MemoryLocation
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, SHARD_COUNT, RunLog

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


def runs(count: int, size_bytes: int) -> Iterator[FinishedRun]:
    """Yield runs that are made when they are asked for."""
    for number in range(count):
        log = RunLog()
        log.now_us += number
        log.start("a")
        log.work("a", bytes(size_bytes))
        log.close("a")
        journal = log.runs["a", 1].journal
        yield FinishedRun(f"r{number}", Ordinal(1), "checkout", Status.COMPLETED, journal)


def test_journals_are_let_go_of_one_by_one() -> None:
    tracemalloc.start()
    chosen = choose(runs(100, MIB), 30)
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    assert [run.workflow_id for run in chosen] == [f"r{99 - rank}" for rank in range(30)]
    assert peak_bytes < 15 * MIB


def test_a_run_that_has_yet_to_take_over_signals_is_left_out(tmp_path: Path) -> None:
    log = RunLog()
    log.start("a")
    log.add("a", SignalReceived(1, "go", "s", b"", log.now_us))
    log.continue_run("a", unread=1)
    store = open_database(MemoryLocation(), GROUP_ID, base_op=0)
    store.apply([log.seal()])
    copy_store(tmp_path / "data", store, Origin("copied", 5, GROUP_ID), SHARD_COUNT)
    store.close()

    exported = export_sample(tmp_path / "data", tmp_path / "few", 5)

    assert (exported.closed, exported.open) == (1, 0)
