"""A harness in which a replica restarts with a corrupt batch that all others have trimmed.

hurt = await play.hurt(primary)
hurt.begin()                     only another replica's store has the missing data
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import KIB, UNIT_SIZE
from fusee.log.batch import BatchKind
from fusee.log.segment import SegmentSizes, segment_name
from fusee.testing.world.world import Settings
from sim.harness.cluster import STEP_S, STEPS_MAX, ClusterHarness
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from fusee.io.wal.replica import ReplicaLog
    from sim.cluster.machine import Machine
    from sim.cluster.process import ReplicaProcess

SMALL = SegmentSizes(64 * KIB, 64 * KIB, kept_bytes=32 * KIB)


class UnreadableBatchHarness(ClusterHarness):
    """Three replicas that trim their logs early."""

    settings = (Settings(restart_us_max=50_000, sizes=SMALL),) * 3

    def __init__(self) -> None:
        super().__init__()
        self._runs = 0
        for machine in self.group.machines:
            machine.kept_batches = 0  # What others have in memory would do.
            machine.crash()

    async def work(self, primary: ReplicaProcess, runs: int = 1) -> None:
        """Complete some runs on a primary, slowly enough for the stores to keep up."""
        for _ in range(runs):
            self._runs += 1
            await self.start(primary.world, f"{self._runs}", [["effect", 0]])
            await self.result(primary.world, f"{self._runs}")
            await self.sleep(0.05)

    async def level(self) -> None:
        """Wait until every replica has an intact store with all committed batches."""
        for _ in range(STEPS_MAX):
            if self.group.is_stored():
                return
            await self.sleep(STEP_S)
        raise ScenarioFailed(f"not all stores catch up: {self.group.describe()}")

    async def leave_behind(self, primary: ReplicaProcess) -> tuple[Machine, Machine]:
        """Stop a backup until the primary has trimmed its log past that backup's head.

        Return the stopped backup and the other one.
        """
        late, third = (one for one in self.group.machines if one is not primary.world)
        assert late.process is not None
        head_op = log_of(late.process).head.op
        late.leave()
        while log_of(primary)._content.log.base.op <= head_op:
            await self.work(primary)
        return late, third

    async def fail_store(self, machine: Machine) -> None:
        """Fail the next transaction of an intact store, which makes the store unusable."""
        primary = await self.lead()
        machine.store_fail = 1.0
        await self.work(primary)
        while not machine.was_store_hurt:
            await self.sleep(STEP_S)
        machine.store_fail = 0.0
        await self.sleep(STEP_S)

    async def hurt(self, primary: ReplicaProcess) -> Machine:
        """Stop a backup before its store reaches a mark, and corrupt a batch before that mark.

        The store has already applied that batch.
        """
        await self.work(primary, 40)
        hurt = self.backup()
        assert hurt.process is not None
        log, state = log_of(hurt.process), hurt.process.node.node.replica.state
        await self.sleep(11)  # Then stores are flushed.
        while not _has_unmade_mark(log, first_op := state.checkpoints.own.op + 1):
            await self.work(primary)
        place = log._content.log.place_of(first_op)
        assert place is not None
        hurt.leave()
        hurt.disk.make_unreadable(segment_name(place.segment), place.offset // UNIT_SIZE)
        while log_of(primary)._content.log.base.op < first_op:
            await self.work(primary)
        await self.sleep(1)  # No mark is left that a store has to come to.
        return hurt


def log_of(process: ReplicaProcess) -> ReplicaLog:
    """Return the log of a replica."""
    log: ReplicaLog = process.node._log.storage  # type: ignore[assignment]
    return log


def _has_unmade_mark(log: ReplicaLog, first_op: int) -> bool:
    batches = log.batches(first_op, log.head.op, 1 << 30)
    return any(batch.kind == BatchKind.CHECKPOINT_MARK for batch in batches)
