"""Check the memory of each worker against the committed log and the leases."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.testing.world.world import WorldWatcher
from sim.checkers.rebuilt_state import compare_in_memory, table_of
from sim.checkers.wakeups import lost_wakeups

if TYPE_CHECKING:
    from collections.abc import Iterable
    from random import Random

    from sim.server.observer import ServerObserver
    from sim.server.service import ServerLedger
    from sim.server.workers import WorkerProcess

COMPARED: Final = 0.002
"""How often a settled worker is compared with the whole log."""


class WorkerObserver(WorldWatcher):
    """Receives the events of all workers."""

    def __init__(self, witness: ServerObserver, ledger: ServerLedger, random: Random) -> None:
        self._decided = witness.decided
        self._ledger = ledger
        self._random = random

    def on_open(self, process: Any) -> None:
        """Watch the engine that has opened."""
        process.watch(self._ledger.permits)

    def on_idle(self, process: Any) -> None:
        """Check that a worker keeps nothing of other shards, and that its runs can wake."""
        core = process.engine.runtime.core
        for key in core.timers.live:
            if key.workflow_id and not core.owns(key.workflow_id):
                self._blame(process, f"a timer of {key.workflow_id} outlives its lease (SV-5)")
        for run in core.table.in_memory():
            if not core.owns(run.workflow_id):
                self._blame(
                    process, f"run {run.workflow_id}/{run.ordinal} outlives its lease (SV-5)"
                )
        if self._ledger.leases.homes.by_workflow:
            self._check_fleet(process)
        if not process.is_settled:
            return
        for text in lost_wakeups(core):
            self._blame(process, text)
        if self._random.random() < COMPARED:
            self._compare(process)

    def on_end(self, process: Any) -> None:
        """A worker has no directory that could be refused."""
        if process.refusal is not None:
            self._blame(process, f"it cannot open: {process.refusal!r}")

    def check_end(self, processes: Iterable[WorkerProcess]) -> None:
        """Compare all workers with the log."""
        for process in processes:
            self._compare(process)

    def _has_lease(self, process: WorkerProcess, shard: int) -> bool:
        """Return whether the log has the lease that a worker believes it has."""
        leases = self._ledger.leases
        recorded = leases.recorded.get(leases.homes.index(process.fleet, shard))
        return recorded is not None and recorded.number == process.backend.node.leases.get(shard)

    def _check_fleet(self, process: WorkerProcess) -> None:
        """Check that a worker has no open run of another fleet, which it would run or hold."""
        homes = self._ledger.leases.homes
        for run in process.engine.runtime.core.table.open_runs():
            key = f"{run.workflow_id}/{run.ordinal}"
            is_foreign = key in homes.facts.started and homes.of_run(key) != process.fleet
            if is_foreign and self._has_lease(process, run.shard):
                verb = "holds" if run.held else "has"
                self._blame(process, f"it {verb} run {key} of fleet {homes.of_run(key)!r} (FL-4)")

    def _compare(self, process: WorkerProcess) -> None:
        """Compare a worker that has no uncommitted groups, unless it has lost a lease unawares."""
        if all(self._has_lease(process, shard) for shard in process.backend.node.leases):
            table = process.engine.runtime.core.table
            compared = compare_in_memory(table, table_of(self._decided), self._ledger.deletable)
            if compared.count:
                process.world.marks.hit("check:worker")
            for text in compared.wrong:
                self._blame(process, text)

    def _blame(self, process: WorkerProcess, text: str) -> None:
        self._ledger.blame(f"worker {process.world.slot}: {text}")
