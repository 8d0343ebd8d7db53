"""Count how many batches the damage at the end of a replica's log may hide (S-20).

    batch 7 | garbage | garbage | garbage | never written      ->  ops 8, 9 and 10 are uncertain

A disk loses whole pages or stripes, not single frames. Each damaged block may have held an
acknowledged batch, so the replica must not deny any of them in a view change.
"""

from collections.abc import Iterable, Iterator

from fusee.base.limits import BLOCK_SIZE
from fusee.log.frame import BadFrame, Envelope, FrameKind, decode_envelope, split_units
from fusee.log.recovery.read_window import ReadFunction, ReadWindow
from fusee.log.segment import DATA_START, SegmentHeader
from fusee.log.tags import BLOCK_UNITS, UnitTag, is_older
lazy from fusee.log.recovery.log_end import LogPosition
lazy from fusee.log.superblock import Superblock


def is_abandoned(envelope: Envelope, superblock: Superblock) -> bool:
    """Return whether a frame is left from an interrupted write that a later view dropped (I-4).

    Nothing in such a frame shows that it is past the end of the log, and a view that leaves the log
    unchanged writes no bracket. But every batch after the vouch must have been written in the log
    view, so an older one there is a leftover.
    """
    if envelope.kind != FrameKind.BATCH or envelope.log_gen != superblock.log_gen:
        return False
    vouch = superblock.vouch
    is_other = envelope.op == vouch.op and envelope.body_hash != vouch.hash
    return envelope.accept_view < superblock.log_view and (envelope.op > vouch.op or is_other)


def last_op_hidden(
    read: ReadFunction, segments: Iterable[SegmentHeader], offset: int, local_seq: int, head_op: int
) -> int:
    """Return the highest op that the log can have held, if it is unreadable from `offset` on.

    `offset` is in the first segment. `local_seq` and `head_op` describe the log before it.
    """
    last_op = head_op
    for header in segments:
        for unit in _possible_frame_starts(ReadWindow(read, header), offset, local_seq):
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
    read: ReadFunction,
    segments: Iterable[SegmentHeader],
    offset: int,
    local_seq: int,
    until: LogPosition,
) -> int:
    """Return how many frames may have started between `offset` of the first segment and `until`."""
    count = 0
    for header in segments:
        if header.number <= until.segment:
            end = until.offset if header.number == until.segment else None
            count += sum(
                1 for _ in _possible_frame_starts(ReadWindow(read, header), offset, local_seq, end)
            )
        offset = DATA_START
    return count


def _possible_frame_starts(
    window: ReadWindow, start: int, local_seq: int, end: int | None = None
) -> Iterator[bytes]:
    """Yield the first unit of each block that may start a frame, until a never-written block."""
    expected_seq = max(local_seq + 1, window.header.first_seq)
    for offset in range(start, end or window.size_bytes, BLOCK_SIZE):
        contents, numbers = split_units(window.get(offset, BLOCK_SIZE))
        first_unit = offset // BLOCK_SIZE * BLOCK_UNITS
        tags = [UnitTag(tag, unit, window.file_key) for unit, tag in enumerate(numbers, first_unit)]
        if any(tag.is_valid and is_older(tag.seq, expected_seq) for tag in tags):
            return
        if tags[0].is_first or not tags[0].is_valid:
            yield bytes(contents[0])
