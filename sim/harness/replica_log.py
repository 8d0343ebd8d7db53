"""A harness of one replica's log: the operations that a replica requests, crashes and damage.

    play.write(3)                         write three batches durably
    play.install(view, base, count)       replace the log after an op, as a new view does
    play.jump(view, op, count)            install another replica's checkpoint and the log after it
    play.keep(op)                         the store has reached `op`, so the log may be trimmed
    play.crash()                          the process ends, and a new one opens the log

Every opening compares the real log with the disk model.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

from fusee.base.checksum import hash128
from fusee.base.limits import BLOCK_SIZE
from fusee.io.wal.replica_open import open_replica_log
from fusee.log.batch import build_batch
from fusee.log.superblock import BatchId, Checkpoint
from fusee.testing.world.device import SimDevice
from fusee.vr.checkpoint.store_duties import Made
from fusee.vr.messages import NOTHING
from fusee.vr.ready import Install, Keep, Rewrite, Save, Stage, Write
from sim.log_damage import damage_blocks
from sim.protocol.disk import GROUP
from sim.protocol.logged_disk import SIZES, InlineSubmitter, LoggedDisk
from sim.protocol.store import checkpoint_at
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.io.wal.replica_open import OpenedReplicaLog
    from fusee.log.batch import Batch
    from fusee.vr.ready import Duty


class ReplicaLogHarness:
    """Slot 1 of a group of three. Written batches are committed only up to `decided_op`."""

    def __init__(self) -> None:
        self.disk = LoggedDisk(1, 3, 1_000, Random(0), upkeep=0.0)
        self.decided_op = 0
        self._made = 0

    @property
    def head(self) -> BatchId:
        """Identity of the last batch."""
        return self.id_at(len(self.disk.frames))

    def id_at(self, op: int) -> BatchId:
        """Return the identity of the current log's batch at `op`."""
        return BatchId(op, self.disk.frames[op - 1].batch.hash) if op else NOTHING

    def named(self, batch: Batch) -> BatchId:
        """Return the identity of any batch."""
        return BatchId(batch.op, batch.hash)

    def batches(self, after: BatchId, count: int) -> tuple[Batch, ...]:
        """Return `count` new, unique batches that follow `after`."""
        found: list[Batch] = []
        for _ in range(count):
            self._made += 1
            op, content = after.op + 1, self._made.to_bytes(4, "big")
            decided_op = min(self.decided_op, op - 1)
            batch = build_batch(GROUP, 1, 0, op, after.hash, decided_op, op, [(0, content)])
            after = BatchId(batch.op, batch.hash)
            found.append(batch)
        return tuple(found)

    def write(self, count: int = 1) -> None:
        """Append batches."""
        for batch in self.batches(self.head, count):
            self.disk.apply(Write((batch,), 0, batch.op - 1))

    def repair(self, batch: Batch) -> None:
        """Write a damaged batch again."""
        self.disk.apply(Rewrite(batch, 0))

    def enter(self, view: int) -> None:
        """Save a view number in the superblock."""
        disk = self.disk
        disk.apply(Save(view, disk.log_view, disk.vouch, disk.unknown))

    def stage(self, base: BatchId, after: BatchId, batches: Sequence[Batch]) -> BatchId:
        """Stage batches without changing the log. Return the identity of the last one."""
        head = self.named(batches[-1])
        self.disk.apply(Stage(base, after, tuple(batches), head))
        return head

    def install(self, view: int, base: BatchId, count: int) -> BatchId:
        """Replace the log after `base` with new batches, and return the new head."""
        batches = self.batches(base, count)
        head = self.named(batches[-1]) if batches else base
        self.disk.apply(Install(view, base, base, batches, head, head))
        return head

    def jump(self, view: int, op: int, count: int) -> None:
        """Install a log that starts at a checkpoint that this member never had."""
        self.disk.apply(self.jump_duty(view, op, count))

    def jump_duty(self, view: int, op: int, count: int) -> Install:
        """Return the duty for `jump`, and mark the checkpoint's store as built."""
        self._made += 1
        known = hash128(self._made.to_bytes(4, "big"))
        checkpoint = Checkpoint(op, known, known, ts_us=op)
        self.disk.store.built = checkpoint
        batches = self.batches(checkpoint.at, count)
        head = self.named(batches[-1])
        return Install(view, checkpoint.at, checkpoint.at, batches, head, head, checkpoint)

    def keep(self, op: int) -> None:
        """Record a checkpoint at `op`, and trim the log up to it."""
        made = checkpoint_at(self.disk.frames[op - 1].batch)
        self.disk.store.carry_out(Made(made))
        self.disk.apply(Keep(made, op))

    def cut_off(self, duty: Duty, calls: int, random: Random) -> None:
        """Carry out a duty, and cut the power after `calls` disk calls if it makes more."""
        self.disk.land_within(duty, calls, random)

    def vouch(self, view: int, start: BatchId) -> None:
        """Record in the superblock that the log belongs to `view`."""
        self.disk.apply(Save(max(view, self.disk.view), view, start, None))

    def crash(self) -> None:
        """End the process and open the log again."""
        self.disk.boot()

    def open_damaged(self, name: str, *blocks: int) -> OpenedReplicaLog:
        """Open a copy of the disk in which these blocks of a file are damaged.

        The disk itself stays intact, and the result is not compared with the model.
        """
        device = SimDevice(self.disk.platters.clone())
        for block in blocks:
            damage_blocks(device.disk, name, block * BLOCK_SIZE, 1, Random(block))
        return open_replica_log(device, submitter=InlineSubmitter(device), sizes=SIZES)

    def expect(self, holds: bool, otherwise: str) -> None:
        """Raise `ScenarioFailed` with the text `otherwise` unless `holds` is true."""
        if not holds:
            raise ScenarioFailed(otherwise)

    def check(self) -> None:
        """Open the log once more, write to it, and open it again."""
        self.crash()
        self.write()
        self.crash()
