"""Read the log of a closed directory, for disaster recovery or cloning. Nothing is changed.

    log = read_remains(device)
    log.batches(others)             every batch up to the first that no copy can read

A log that was trimmed, or is damaged before a checkpoint, is complete only together with its run
store. Which replica's log is newest depends on views before length: see `ReadOnlyLog.rank`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from fusee.base.errors import DirectoryRefused
from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb
from fusee.log.lookup import BatchReader
from fusee.log.recovery.replica_scan import ReplicaScan
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId, Superblock
from fusee.vr.reconfig.members import FIRST_EPOCH
lazy from fusee.log.batch import Batch
lazy from fusee.log.device import Device
lazy from fusee.log.recovery.log_end import LogEnd


class WholeLog(NamedTuple):
    """A log without gaps. The run store holds everything up to `begin`."""

    superblock: Superblock
    begin: BatchId
    batches: Iterator[Batch]
    """The batches after `begin`. Iterating raises `DirectoryRefused` if one cannot be read."""


class ReadOnlyLog:
    """One member's log. Create it with `read_replica_log`."""

    def __init__(self, device: Device, scan: ReplicaScan, end: LogEnd) -> None:
        self.superblock: Superblock = scan.superblock
        self.end = end
        self.commit_op = scan.commit_op
        self.log = scan.content.log
        headers = {header.number: header for header in scan.headers}
        self._lookup = BatchReader(device.read, headers, self.log)

    @property
    def epoch(self) -> int:
        """The log's epoch. The member table is saved first, so its epoch may be later (M-5)."""
        superblock, start = self.superblock, self.superblock.epoch_start
        head_op = self.log.head.op
        # A learner receives a table before it has the batch that started that epoch.
        has_start = start.op and (start.op < self.begin.op or self.hash_of(start.op) == start.hash)
        if has_start or (self._view_in_epoch and head_op >= start.op):
            return superblock.epoch
        readable = filter(None, map(self.batch, range(head_op, self.begin.op, -1)))
        last = next(readable, None)
        # Batches of a standalone engine count as the first epoch of its group.
        return min(superblock.epoch, max(FIRST_EPOCH, last.epoch if last else 0))

    @property
    def log_view(self) -> int:
        """The log view within the log's epoch, or 0 if it has installed none there yet (M-3)."""
        is_behind = self.epoch < self.superblock.epoch
        return self.superblock.log_view if is_behind else self._view_in_epoch

    @property
    def _view_in_epoch(self) -> int:
        superblock = self.superblock
        return superblock.log_view if superblock.log_view >= superblock.epoch_view else 0

    @property
    def rank(self) -> tuple[int, int, int]:
        """The key by which one copy is newer than another: epoch, then log view, then length."""
        return self.epoch, self.log_view, self.log.head.op

    @property
    def begin(self) -> BatchId:
        """The batch after which this log is needed. The run store has everything up to it."""
        return max(self.log.base, self.log.covered, key=lambda batch: batch.op)

    def hash_of(self, op: int) -> bytes | None:
        """Return the hash of a batch of this log, None if that is not known."""
        if op == self.begin.op:
            return self.begin.hash
        batch = self.batch(op)
        return (self.log.damaged.get(op) or None) if batch is None else batch.hash

    def batch(self, op: int) -> Batch | None:
        """Return a batch, None if it cannot be read."""
        return self._lookup.batch(op)

    def last_op(self, others: Sequence[ReadOnlyLog] = ()) -> int:
        """Return the op up to which every batch can be read, here or in another copy."""
        for op in sorted(self.log.damaged, reverse=True):
            if (batch := self._from_others(op, others)) is not None:
                # A batch identifies its predecessor, so a gap closes from its end (H-9).
                self.log.name(BatchId(op - 1, batch.prev))
        for op in sorted(self.log.damaged):
            if self._from_others(op, others) is None:
                return op - 1
        return self.log.head.op

    def batches(self, others: Sequence[ReadOnlyLog] = ()) -> Iterator[Batch]:
        """Yield the batches after `begin` up to `last_op`, taking damaged ones from other copies.

        Raises `DirectoryRefused` if a batch that was readable can no longer be read.
        """
        for op in range(self.begin.op + 1, self.last_op(others) + 1):
            is_here = op not in self.log.damaged
            batch = self.batch(op) if is_here else self._from_others(op, others)
            if batch is None:
                raise DirectoryRefused(
                    f"op {op}: the batch was readable a moment ago, and cannot be read now. Check"
                    " the disk, its connection and the memory of this machine, then try again."
                )
            yield batch

    def _from_others(self, op: int, others: Sequence[ReadOnlyLog]) -> Batch | None:
        """Return another copy's batch with the same hash as a damaged one, or None (H-4)."""
        for other in others:
            batch = other.batch(op)
            if batch is not None and batch.hash == self.log.damaged[op]:
                return batch
        return None


def read_whole(device: Device) -> WholeLog:
    """Return the log of a standalone or member directory, without changing anything.

    Raises the errors of `read_replica_log`, possibly during iteration. Raises `DirectoryRefused` if
    a member's log is damaged, because only its group can repair it.
    """
    superblock = sb.choose(read_copies(device)).superblock
    if not superblock.is_of_group:
        _check_used(superblock)
        base = superblock.base
        return WholeLog(
            superblock, BatchId(base.op, base.hash), _standalone_batches(device, superblock)
        )
    replica_log = read_replica_log(device)
    if replica_log.log.damaged or not replica_log.end.is_certain:
        raise DirectoryRefused(
            f"op {replica_log.last_op() + 1}: this log is damaged, and only its group"
            " can repair it. Copy another replica's directory instead"
        )
    return WholeLog(superblock, replica_log.begin, replica_log.batches())


def read_replica_log(device: Device) -> ReadOnlyLog:
    """Read a member's log to its end.

    Raises `DirectoryRefused` if the log is unusable, `AcknowledgedDataLost` if a group of one is
    missing files, and OSError.
    """
    superblock = sb.choose(read_copies(device)).superblock
    _check_used(superblock)
    scan = ReplicaScan(device.read, device.files(), superblock)
    return ReadOnlyLog(device, scan, scan.run())


def _standalone_batches(device: Device, superblock: Superblock) -> Iterator[Batch]:
    scan = LogScan(device.read, device.files(), superblock)
    yield from scan.batches()
    if not scan.confirm(device.read).is_certain:
        raise DirectoryRefused(
            "the end of the log is in doubt. Open and close its engine once, then copy it again."
        )


def _check_used(superblock: Superblock) -> None:
    if not superblock.boot_count:
        raise DirectoryRefused(
            "superblock: the directory was formatted but never used, so it has no log"
        )
