"""The end of a member's log, read back into memory for its replica."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import DirectoryRefused
from fusee.base.limits import STOP_STEPS_BYTES
from fusee.log.lookup import BatchReader
from fusee.log.superblock import BatchId
from fusee.vr.messages import BodyState
from fusee.vr.tail import Entry, LogTail, entry_of

if TYPE_CHECKING:
    from fusee.log.content import BatchRange
    from fusee.log.recovery.read_window import ReadFunction
    from fusee.log.recovery.replica_scan import ReplicaScan


def read_tail(read: ReadFunction, scan: ReplicaScan, kept_batches: int) -> LogTail:
    """Read the end of the log into memory: all uncommitted batches, and some committed ones.

    The tail starts before the first damaged batch, because only the tail tracks what needs repair.
    For older committed batches in it, only the identity is kept.
    """
    log = scan.content.log
    headers = {header.number: header for header in scan.headers}
    lookup = BatchReader(read, headers, log)
    kept_op = _first_kept(log, scan.commit_op, kept_batches)
    first_op = min([kept_op, *log.damaged])
    checkpoint = scan.superblock.checkpoint.at
    is_there = first_op - 1 == checkpoint.op
    before = checkpoint if is_there else _id_at(lookup, log, first_op - 1)
    tail = LogTail(before)
    for op in range(first_op, log.head.op + 1):
        damaged = log.damaged.get(op)
        if damaged is not None:
            tail.append(Entry(op, damaged, tail.head.hash, BodyState.DAMAGED, None))
            continue
        batch = lookup.batch(op)
        if batch is None:
            raise _changed(op)
        entry = entry_of(batch, BodyState.DURABLE)
        if op < kept_op:
            entry.batch, entry.size_bytes = None, 0
        tail.append(entry)
    tail.candidates = scan.candidates
    return tail


def _first_kept(log: BatchRange, commit_op: int, kept_batches: int) -> int:
    """Return the first op whose body stays in memory."""
    op = commit_op + 1
    left_bytes = STOP_STEPS_BYTES
    while op > max(log.base.op + 1, commit_op + 1 - kept_batches):
        place = log.place_of(op - 1)
        left_bytes -= 0 if place is None else place.size_bytes
        if left_bytes < 0 or (place is None and op - 1 not in log.damaged):
            break
        op -= 1
    return op


def _id_at(lookup: BatchReader, log: BatchRange, op: int) -> BatchId:
    if op == log.base.op:
        return log.base
    batch, following = lookup.batch(op), lookup.batch(op + 1)
    if batch is not None:
        return BatchId(op, batch.hash)
    if following is None:
        raise _changed(op)
    return BatchId(op, following.prev)  # The batch is damaged, but a checkpoint covers it.


def _changed(op: int) -> DirectoryRefused:
    return DirectoryRefused(
        f"op {op}: the disk returned other bytes when it was read again. Nothing was changed."
        " Check the disk, its connection and the memory of this machine, then open again."
    )
