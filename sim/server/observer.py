"""Observe the servers and the workers, and run the checkers that look into their processes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.log.batch import BatchKind
from fusee.record.kinds import LimitsChanged
from fusee.testing.world.device import SimDevice
from fusee.testing.world.world import WorldWatcher
from sim.checkers.facts import batch_of, batches_of
from sim.checkers.rebuilt_state import compare, table_of
from sim.cluster.observer import ClusterObserver

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.testing.world.process import Process
    from sim.server.service import ServerLedger


class ServerObserver(ClusterObserver):
    """The observer of a group, which also shows each committed batch to the lease checker."""

    _ledger: ServerLedger

    def learn(self, batch: Batch) -> None:
        """The next batch is committed."""
        super().learn(batch)
        if batch.kind == BatchKind.DATA:
            self._ledger.leases.on_committed(batch)
            for _, record in self._ledger.facts.batches[-1]:
                if type(record) is LimitsChanged:
                    self._ledger.permits.on_changed(record.rules)

    def on_idle(self, process: Any) -> None:
        """Check a backup. The primary runs no workflows, so nothing there wakes a run."""
        if not process.leads:
            super().on_idle(process)


class StandaloneServerObserver(WorldWatcher):
    """Observes a server without a group, for which a batch is committed when it is durable."""

    def __init__(self, witness: ServerObserver, ledger: ServerLedger) -> None:
        self._witness = witness
        self._ledger = ledger

    def on_boot(self, process: Process) -> None:
        """Check that the disk has all committed batches, and add those that a crash has left."""
        self._ledger.life += 1
        decided = self._witness.decided
        device, known = SimDevice(process.world.disk), {batch.op: batch for batch in decided}
        found = list(batches_of(device, known)) if process.number > 1 else []
        if [batch.hash for batch in found[: len(decided)]] != [batch.hash for batch in decided]:
            self._ledger.blame(f"the server's disk lacks some of {len(decided)} committed batches")
        for batch in found[len(decided) :]:
            self._witness.learn(batch)

    def on_durable(self, process: Process, file: str, offset: int, data: bytes) -> None:
        """Learn a batch."""
        if (batch := batch_of(file, offset, data)) is not None:
            process.world.trace.add(process.world.now_us, "decided", batch.op)
            self._witness.learn(batch)

    def on_end(self, process: Process) -> None:
        """An undamaged directory is never refused."""
        refusal, process.refusal = process.refusal, None
        if refusal is not None and not process.may_end_by(refusal):
            self._ledger.blame(f"the server's disk was refused: {refusal}")

    def is_stored(self, process: Process) -> bool:
        """Return whether the server has committed all appends, and its run store has them."""
        runtime = process.engine.runtime
        applied_op = runtime.core.table.index.applied_op
        return not runtime.backend.node.uncommitted and applied_op == len(self._witness.decided)

    def check_end(self, process: Any) -> None:
        """Compare the server's table and its run store with the log."""
        table, decided = process.engine.runtime.core.table, self._witness.decided
        for text in compare(table, table_of(decided), self._ledger.over).wrong:
            self._ledger.blame(f"the server, at the end: {text}")
        self._witness.check_store(process, 0)
