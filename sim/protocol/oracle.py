"""Decide from the disks alone whether a group must make progress. Uses no replica code.

For each op after the newest run store:

    some member can read the batch                      go on to the next op
    none can, and it is committed                       the group must stop
    none can, and a quorum may have acknowledged it     the group may stop, since it cannot tell
    none can, and no quorum can have acknowledged it    the log ends here, and the group continues

A member may have acknowledged a batch if its copy is damaged, or if it is in doubt about the op.
"""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING

from fusee.log.superblock import BatchId

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from sim.protocol.disk import MemberDisk


def stop_op(
    disks: Sequence[MemberDisk], decided: Sequence[bytes], candidates: Container[BatchId] = ()
) -> int | None:
    """Return the op at which a group may wait for an operator, None if it must go on.

    `disks` are those of all members, opened since they were damaged; `decided` are hashes by op.
    A committed batch also counts as readable if it is one of the members' `candidates` (H-11).
    """
    log_view = max(disk.log_view_in_force for disk in disks)
    newest = [disk for disk in disks if disk.log_view_in_force == log_view]
    for op in count(max(disk.store.applied.op for disk in disks) + 1):
        batch = BatchId(op, decided[op]) if op < len(decided) else _named(disks, newest, op)
        holders = [disk for disk in disks if batch is not None and disk.names(batch)]
        if any(disk.whole(op) for disk in holders) or (op < len(decided) and batch in candidates):
            continue
        if batch is None and any(op <= disk.vouch.op for disk in newest):
            holders = [disk for disk in disks if op <= len(disk.frames)]  # It may be that one.
        unsure = sum(disk.doubts(op) or any(disk is one for one in holders) for disk in disks)
        is_wanted = batch is not None or any(disk.doubts(op) for disk in newest)
        if op < len(decided) or (is_wanted and 2 * unsure > len(disks)):
            return op
        break
    return None


def _named(disks: Sequence[MemberDisk], newest: Sequence[MemberDisk], op: int) -> BatchId | None:
    """Return which batch the newest log has at an op, or began with.

    An older log that has the batch which it began with is the same up to there.
    """
    known = [disk.id_at(op) for disk in newest if op <= len(disk.frames)]
    for start in (disk.vouch for disk in newest if disk.vouch.op >= op):
        known += [start] if start.op == op else [d.id_at(op) for d in disks if d.names(start)]
    return next(iter(known), None)
