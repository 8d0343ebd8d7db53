"""Find the segments at which a replica's log can start after older segments are trimmed.

Reading from the start of a segment gives the same log as a full scan, provided that the previous
batch and the current `log_gen` are known. The segment's first frame gives both:

    segment 7 | batch 812, after 811 with hash h, of log 34 | ...      -> the base is batch 811
"""

from fusee.log.batch import HEADER_SIZE, BadBatch, decode_header
from fusee.log.frame import FrameKind
from fusee.log.segment import DATA_START
from fusee.log.superblock import BatchId, LogBase
lazy from fusee.log.content import LogContent


def enter_segment(
    content: LogContent,
    segment: int,
    after: tuple[int, bytes],
    kind: int,
    batch: BatchId,
    log_gen: int,
    body: bytes,
) -> None:
    """Record a segment as a possible start of the log, if its first frame allows that.

    `after` is the local_seq and hash of the previous frame. `batch` is the op and hash in the first
    frame's envelope, and `body` is that frame's body or a prefix of it.
    """
    if kind == FrameKind.INST_COMMIT:
        return
    before = content.log.head  # A standalone engine's seal does not hold the head's hash.
    if kind == FrameKind.INST_BEGIN:
        log_gen = content.log_gen
    elif kind == FrameKind.BATCH:
        log_gen += log_gen % 2
        stretch = content.log
        if log_gen != content.log_gen and content.bracket is not None:
            stretch = content.bracket.stretch
        before = stretch.head
        if batch.op >= before.op:  # Otherwise it is a repair copy (S-15).
            try:
                before = BatchId(batch.op - 1, decode_header(body[:HEADER_SIZE]).prev)
            except BadBatch:
                return
    base = LogBase(segment, DATA_START, before.op, before.hash, *after, log_gen)
    content.enter(base)
