"""Describe a real log and a modelled disk as texts, which are equal if the two agree."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.disk import Condition

if TYPE_CHECKING:
    from fusee.io.wal.replica_open import OpenedReplicaLog
    from fusee.log.superblock import BatchId, Checkpoint, UncertainOps
    from sim.protocol.disk import MemberDisk


def said_by(opened: OpenedReplicaLog) -> str:
    """Return what a log says of itself, in a form that compares."""
    log = opened.log._content.log
    lookup = opened.log._lookup()
    superblock = opened.superblock
    covered_op = superblock.checkpoint.op
    batches: list[tuple[bytes, bool]] = []
    for op in range(log.base.op + 1, log.head.op + 1):
        batch = lookup.batch(op)
        if batch is not None:
            batches.append((batch.hash, True))
        else:
            batches.append((b"" if op <= covered_op else log.damaged[op], False))
    promises = superblock.view, superblock.log_view, superblock.vouch, superblock.unknown
    return _described(*promises, superblock.checkpoint, batches)


def held_by(disk: MemberDisk, base_op: int) -> str:
    """Return the same of a modelled disk, whose log begins where the real one does."""
    batches: list[tuple[bytes, bool]] = []
    for frame in disk.frames[base_op:]:
        is_whole = frame.condition is Condition.WHOLE
        is_covered = not is_whole and frame.batch.op <= disk.checkpoint.op
        batches.append((b"" if is_covered else frame.batch.hash, is_whole))
    return _described(disk.view, disk.log_view, disk.vouch, disk.unknown, disk.checkpoint, batches)


def _described(
    view: int,
    log_view: int,
    vouch: BatchId,
    unknown: UncertainOps | None,
    checkpoint: Checkpoint,
    batches: list[tuple[bytes, bool]],
) -> str:
    doubt = ""
    if unknown is not None:
        doubt = f", in doubt about ops {unknown.op} to {unknown.last_op} of view {unknown.log_view}"
    log = " ".join(known.hex()[:6] + "!" * (not is_whole) for known, is_whole in batches)
    begun = f"{vouch.op}:{vouch.hash.hex()[:6]}"
    stored = f"{checkpoint.op}:{checkpoint.hash.hex()[:6]}"
    return (
        f"view {view}, log view {log_view} from {begun}{doubt}, checkpoint {stored},"
        f" {len(batches)} batches: {log}"
    )
