"""How many batches may lie in the damage that a member's log ends in (S-20).

    batch 7 | garbage | garbage | garbage | never written      ->  in doubt about 8, 9 and 10

A disk loses a page or a stripe, not a frame. Each of those blocks may have been a batch that was
acknowledged, and to deny the second one is as wrong as to deny the first.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import BLOCK_SIZE
from fusee.log.frame import BadFrame, FrameKind, decode_envelope, split_units
from fusee.log.segment import DATA_START
from fusee.log.tags import BLOCK_UNITS, UnitTag, is_older
from fusee.log.window import Window

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from fusee.log.ending import Place
    from fusee.log.frame import Envelope
    from fusee.log.segment import SegmentHeader
    from fusee.log.superblock import Superblock
    from fusee.log.window import Read


def is_given_up(envelope: Envelope, superblock: Superblock) -> bool:
    """Whether a batch is left of a write that was cut off, and a later view began without it (I-4).

    It lies behind the end, and only what lies before it says so. A view that changes nothing of a
    log writes no bracket, but whatever its log has behind the vouch was written in that view.
    """
    if envelope.kind != FrameKind.BATCH or envelope.log_gen != superblock.log_gen:
        return False
    vouch = superblock.vouch
    is_other = envelope.op == vouch.op and envelope.body_hash != vouch.hash
    return envelope.accept_view < superblock.log_view and (envelope.op > vouch.op or is_other)


def last_op_hidden(
    read: Read, segments: Iterable[SegmentHeader], offset: int, local_seq: int, head_op: int
) -> int:
    """Return the last op that the log can have had, if it is unknown from `offset` on.

    `offset` is of the first segment; `local_seq` and `head_op` are of what lies before it.
    """
    last_op = head_op
    for header in segments:
        for unit in _beginnings(Window(read, header), offset, local_seq):
            try:
                envelope = decode_envelope(unit)
            except BadFrame:
                last_op += 1
            else:
                if envelope.kind <= FrameKind.SEAL and envelope.log_gen % 2 == 0:
                    last_op = max(last_op, envelope.op)
        offset = DATA_START
    return last_op


def count_lost(
    read: Read, segments: Iterable[SegmentHeader], offset: int, local_seq: int, until: Place
) -> int:
    """Return how many frames may have begun from `offset` of the first segment to a later frame."""
    count = 0
    for header in segments:
        if header.number <= until.segment:
            end = until.offset if header.number == until.segment else None
            count += sum(1 for _ in _beginnings(Window(read, header), offset, local_seq, end))
        offset = DATA_START
    return count


def _beginnings(
    window: Window, start: int, local_seq: int, end: int | None = None
) -> Iterator[bytes]:
    """Yield the first unit of each block that may begin a frame, up to one never written."""
    expected_seq = max(local_seq + 1, window.header.first_seq)
    for offset in range(start, end or window.size_bytes, BLOCK_SIZE):
        contents, numbers = split_units(window.get(offset, BLOCK_SIZE))
        first_unit = offset // BLOCK_SIZE * BLOCK_UNITS
        tags = [UnitTag(tag, unit, window.file_key) for unit, tag in enumerate(numbers, first_unit)]
        if any(tag.is_valid and is_older(tag.seq, expected_seq) for tag in tags):
            return
        if tags[0].is_first or not tags[0].is_valid:
            yield bytes(contents[0])
