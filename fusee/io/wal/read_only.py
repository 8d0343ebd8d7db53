"""What is left of a group: the log of a member, read where nobody has it open.

    remains = read_remains(device)
    remains.batches(others)         every batch up to the first that none of them can read

A log that was let go of, or has damage that a checkpoint holds, is whole with its run store only.

Nothing is changed. Which copy is the newest is a matter of views, not of length: see `rank`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from fusee.base.errors import DirectoryRefused
from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb
from fusee.log.lookup import BatchReader
from fusee.log.recovery.replica_scan import ReplicaScan
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId
from fusee.vr.reconfig.members import FIRST_EPOCH

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from fusee.log.batch import Batch
    from fusee.log.device import Device
    from fusee.log.recovery.log_end import LogEnd
    from fusee.log.superblock import Superblock


class WholeLog(NamedTuple):
    """A log without gaps. Where it does not reach back to its first batch the run store does."""

    superblock: Superblock
    begin: BatchId
    batches: Iterator[Batch]
    """All behind `begin`. Raises `DirectoryRefused` where they cannot be read after all."""


class ReadOnlyLog:
    """One member's log. Made by `read_remains`."""

    def __init__(self, device: Device, scan: ReplicaScan, end: LogEnd) -> None:
        self.superblock: Superblock = scan.superblock
        self.end = end
        self.commit_op = scan.commit_op
        self.log = scan.content.log
        headers = {header.number: header for header in scan.headers}
        self._lookup = BatchReader(device.read, headers, self.log)

    @property
    def epoch(self) -> int:
        """The epoch that the log is of. The table may be of a later one: it comes first (M-5)."""
        superblock, start = self.superblock, self.superblock.epoch_start
        head_op = self.log.head.op
        # A learner is given a table without the batch that began it.
        has_start = start.op and (start.op < self.begin.op or self.hash_of(start.op) == start.hash)
        if has_start or (self._view_in_epoch and head_op >= start.op):
            return superblock.epoch
        readable = filter(None, map(self.batch, range(head_op, self.begin.op, -1)))
        last = next(readable, None)
        # What an engine wrote alone is of the first epoch of its group.
        return min(superblock.epoch, max(FIRST_EPOCH, last.epoch if last else 0))

    @property
    def log_view(self) -> int:
        """The view of its epoch that the log is of; 0 for one that has only come to it (M-3)."""
        is_behind = self.epoch < self.superblock.epoch
        return self.superblock.log_view if is_behind else self._view_in_epoch

    @property
    def _view_in_epoch(self) -> int:
        superblock = self.superblock
        return superblock.log_view if superblock.log_view >= superblock.epoch_view else 0

    @property
    def rank(self) -> tuple[int, int, int]:
        """What makes one copy newer than another: epoch, then log view, and length last."""
        return self.epoch, self.log_view, self.log.head.op

    @property
    def begin(self) -> BatchId:
        """What all can be read behind that is missed; the run store has everything up to there."""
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
        """Return up to which op every batch can be read, here or in another copy."""
        for op in sorted(self.log.damaged, reverse=True):
            if (batch := self._from_others(op, others)) is not None:
                self.log.name(BatchId(op - 1, batch.prev))  # A gap closes from its end (H-9).
        for op in sorted(self.log.damaged):
            if self._from_others(op, others) is None:
                return op - 1
        return self.log.head.op

    def batches(self, others: Sequence[ReadOnlyLog] = ()) -> Iterator[Batch]:
        """Yield every batch behind `begin` up to `last_op`, damaged ones from other copies.

        Raises `DirectoryRefused` where the disk does not return what it did before.
        """
        for op in range(self.begin.op + 1, self.last_op(others) + 1):
            is_here = op not in self.log.damaged
            batch = self.batch(op) if is_here else self._from_others(op, others)
            if batch is None:
                raise DirectoryRefused(
                    f"op {op}: it was whole a moment ago, and cannot be read now. Check the disk,"
                    " its connection and the memory of this machine, then try again."
                )
            yield batch

    def _from_others(self, op: int, others: Sequence[ReadOnlyLog]) -> Batch | None:
        """Return a damaged batch as another copy has it, known by its hash (H-4)."""
        for other in others:
            batch = other.batch(op)
            if batch is not None and batch.hash == self.log.damaged[op]:
                return batch
        return None


def read_whole(device: Device) -> WholeLog:
    """Return the log of a directory. Changes nothing.

    Raises as `read_remains`, also later, and `DirectoryRefused` where a member's log has damage:
    only its group can mend that.
    """
    superblock = sb.choose(read_copies(device)).superblock
    if not superblock.is_of_group:
        _check_used(superblock)
        base = superblock.base
        return WholeLog(superblock, BatchId(base.op, base.hash), _lone_batches(device, superblock))
    remains = read_remains(device)
    if remains.log.damaged or not remains.end.is_certain:
        raise DirectoryRefused(
            f"op {remains.last_op() + 1}: this log is damaged, and only the group that it is from"
            " can mend it. Take a copy of another replica's directory"
        )
    return WholeLog(superblock, remains.begin, remains.batches())


def read_remains(device: Device) -> ReadOnlyLog:
    """Read a member's log to its end.

    Raises `DirectoryRefused` where nothing can be said of it, `AcknowledgedDataLost` where a
    group of one misses files, and OSError.
    """
    superblock = sb.choose(read_copies(device)).superblock
    _check_used(superblock)
    scan = ReplicaScan(device.read, device.files(), superblock)
    return ReadOnlyLog(device, scan, scan.run())


def _lone_batches(device: Device, superblock: Superblock) -> Iterator[Batch]:
    scan = LogScan(device.read, device.files(), superblock)
    yield from scan.batches()
    if not scan.confirm(device.read).is_certain:
        raise DirectoryRefused(
            "the end of the log is in doubt. Open and close its engine once, then copy it again."
        )


def _check_used(superblock: Superblock) -> None:
    if not superblock.boot_count:
        raise DirectoryRefused("superblock: the directory was made and never used; it has no log")
