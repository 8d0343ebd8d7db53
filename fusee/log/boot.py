"""Compute the superblock that an open must save before it writes its first frame (R-4, S-11)."""

import msgspec

from fusee.base.limits import BLOCK_SIZE, BRACKET_WRITE_BYTES, WRITES_IN_FLIGHT_MAX
from fusee.log.superblock import Superblock, UncertainOps
lazy from fusee.log.recovery.log_end import LogEnd

SEQ_GAP = 1024
"""Every boot starts this far above any local_seq an earlier one can have used."""

LIVES_KEPT = 16
"""How many recent starts of a directory keep their random ID, for rollback detection."""

assert SEQ_GAP > WRITES_IN_FLIGHT_MAX * BRACKET_WRITE_BYTES // BLOCK_SIZE, "frames in flight"


def next_boot(
    superblock: Superblock, end: LogEnd, newest_segment: int, life: bytes = b""
) -> Superblock:
    """Return the superblock for this boot, to be saved before its first frame (R-4, S-11).

    `life` is the random ID that a group member has drawn for this start. Its peers use it to tell
    copies of a directory apart.

    A crash may have left a segment that the superblock does not record yet. It is recorded now,
    because this boot may write to it, and a later open must notice if the file disappears.
    """
    unknown = superblock.unknown
    if unknown is not None and end.op >= unknown.last_op:
        unknown = None
    if not end.is_certain:
        last_op = max(end.doubt_op, 0 if unknown is None else unknown.last_op)
        op = end.op + 1
        unknown = UncertainOps(op, superblock.log_view, last_op if last_op > op else 0)
    segment_max = superblock.segment_max
    if newest_segment > superblock.base.segment:
        segment_max = max(segment_max, newest_segment)
    return msgspec.structs.replace(
        superblock,
        boot_count=superblock.boot_count + 1,
        seq_floor=max(superblock.seq_floor, end.local_seq, end.seq_max) + SEQ_GAP,
        unknown=unknown,
        ts_us=max(superblock.ts_us, end.ts_us),
        segment_max=segment_max,
        lives=(*superblock.lives, life)[-LIVES_KEPT:],
    )
