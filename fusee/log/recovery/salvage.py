"""Salvage what is left of a replica's log when its frames are inconsistent (S-21, S-22).

The ordinary scan (`fusee.log.recovery.replica_scan`) replays frames in the order in which they were
written. It fails when a segment is missing, or when damage hides which log replaced which. Salvage
does not depend on that order. It collects every intact batch, and keeps those that the superblock
and the batches themselves prove to be in the log of the superblock's log view.

Nothing is written here; `fusee.io.wal.rebuild` writes the result as a new log.
"""

from collections import defaultdict
from collections.abc import Sequence

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.errors import DirectoryRefused
from fusee.base.limits import BLOCK_SIZE
from fusee.log.batch import BadBatch, decode_batch
from fusee.log.bracket import begins_write
from fusee.log.frame import Envelope, FrameKind, split_units
from fusee.log.recovery.chain import Chain, frame_at
from fusee.log.recovery.damage import NEWER_BATCH, checked_envelope
from fusee.log.recovery.read_window import ReadFunction, ReadWindow
from fusee.log.recovery.replica_scan import MemberBarred
from fusee.log.segment import DATA_START, SegmentHeader
from fusee.log.superblock import BatchId, Superblock
from fusee.log.tags import BLOCK_UNITS, UnitTag, fitting_key, is_older


class OldSegment(msgspec.Struct, frozen=True):
    """A segment of the damaged log. Its file may be missing or cut short."""

    header: SegmentHeader
    has_header: bool
    """If False, `header` is a placeholder in which only the number and the size are right."""


class SalvagedBatch(msgspec.Struct, frozen=True, gc=False):
    """An intact batch that salvage has found, and the position of its frame."""

    op: int
    hash: bytes
    prev: bytes
    view: int
    commit_op: int
    segment: SegmentHeader
    offset: int
    size_bytes: int
    file_key: int


class SalvagedLog(msgspec.Struct, frozen=True):
    """What is left of a log."""

    head: BatchId
    """The last batch that is known to be in the log, intact or not."""
    batches: list[SalvagedBatch]
    """The intact batches of the log, in order of op. The ops between them are damaged."""
    candidates: list[SalvagedBatch]
    """Intact batches at damaged ops. Nothing on this disk proves that they are in the log."""
    doubt_op: int
    """The log cannot have gone beyond this op."""


def salvage(
    read: ReadFunction, segments: Sequence[OldSegment], superblock: Superblock
) -> SalvagedLog:
    """Salvage a log from every block of `segments`, which must be all that it can have used.

    Raises `MemberBarred` or `SuperblockRefused` if the log contradicts the superblock, and
    `DirectoryRefused` if a newer release wrote it.
    """
    sweep = _Sweep(superblock)
    for segment in segments:
        sweep.read_segment(read, segment)
    base, checkpoint = superblock.base, superblock.checkpoint
    anchors = (BatchId(base.op, base.hash), checkpoint.at, superblock.vouch, sweep.sealed)
    hashes = _hashes_of_log(sweep.survivors, anchors, superblock.log_view, base.op)
    head_op = max(hashes)
    batches: list[SalvagedBatch] = []
    candidates: list[SalvagedBatch] = []
    for op, found in sorted(sweep.survivors.items()):
        if op in hashes:
            batches += [one for one in found.values() if one.hash == hashes[op]]
        elif checkpoint.op < op < head_op:
            candidates += found.values()
    return SalvagedLog(BatchId(head_op, hashes[head_op]), batches, candidates, sweep.last_op)


def _hashes_of_log(
    survivors: dict[int, dict[bytes, SalvagedBatch]],
    anchors: Sequence[BatchId],
    log_view: int,
    base_op: int,
) -> dict[int, bytes]:
    """Return the hash at each op of the log of `log_view`, as far as it can be proven (S-21).

    A batch is in that log if an anchor or the next batch of the log names it. In addition, a view
    proposes only one batch per op (J4). So a batch is also in the log if it is of `log_view`
    itself, if its view proposed a later batch of the log, or if its view marked its op as
    committed.
    """
    hashes: dict[int, bytes] = {}
    for anchor in anchors:
        if anchor.op >= base_op:
            _name(hashes, anchor.op, anchor.hash)
    proven_op: defaultdict[int, int] = defaultdict(int)  # By view.
    for found in survivors.values():
        for one in found.values():
            if one.view <= log_view:
                op = one.op if one.view == log_view else one.commit_op
                proven_op[one.view] = max(proven_op[one.view], op)
    for op, found in sorted(survivors.items(), reverse=True):
        proven = [one for one in found.values() if op <= proven_op[one.view]]
        if op not in hashes and len(proven) == 1:
            hashes[op] = proven[0].hash
        batch = found.get(hashes.get(op, b""))
        if batch is not None:
            _name(hashes, op - 1, batch.prev)
            proven_op[batch.view] = max(proven_op[batch.view], op)
    return hashes


def _name(hashes: dict[int, bytes], op: int, found: bytes) -> None:
    if hashes.setdefault(op, found) != found:
        raise MemberBarred(
            f"op {op}: the log and the superblock name two different batches, so files of two"
            " directories are mixed. Nothing was changed. Replace the replica."
        )


class _Sweep:
    """One pass over all blocks, in the order in which they were written."""

    def __init__(self, superblock: Superblock) -> None:
        self._superblock = superblock
        self._chain = Chain(superblock.base, superblock)
        self._previous: Envelope | None = None
        """The last intact frame."""
        self.survivors: dict[int, dict[bytes, SalvagedBatch]] = {}
        """By op, then by hash."""
        self.sealed = BatchId()
        """The last head that a seal of the superblock's log view has named."""
        self.last_op = superblock.base.op
        """An upper bound of the head, given the blocks read so far (S-22)."""

    def read_segment(self, read: ReadFunction, segment: OldSegment) -> None:
        """Collect a segment's intact frames, and count the blocks that may have started others."""
        header, base = segment.header, self._superblock.base
        window = ReadWindow(read, header)
        offset = base.offset if header.number == base.segment else DATA_START
        is_behind_end = False
        while offset < header.size_bytes:
            unit, tags = _read_block(window, offset, has_header=segment.has_header)
            expected_seq = max(self._chain.local_seq + 1, header.first_seq)
            if any(tag.is_valid and is_older(tag.seq, expected_seq) for tag in tags):
                is_behind_end = True  # No write of this log has reached the block (S-9).
            elif tags and tags[0].is_valid and not tags[0].is_first:
                pass  # The rest of a damaged frame, which has been counted.
            elif tags and (size_bytes := self._take(window, offset, unit, tags[0], segment)):
                is_behind_end = False
                offset += size_bytes - BLOCK_SIZE
            elif not is_behind_end:
                self.last_op += 1
            offset += BLOCK_SIZE

    def _take(
        self, window: ReadWindow, offset: int, unit: bytes, tag: UnitTag, segment: OldSegment
    ) -> int:
        """Collect the frame at `offset` and return its size, or return 0 if it is not intact."""
        if not tag.is_first or checked_envelope(unit, tag, window, offset, self._chain) is None:
            return 0
        found = frame_at(window, offset)
        if found is None:
            return 0
        envelope, body, size_bytes = found
        if envelope.kind == FrameKind.BATCH:
            self._take_batch(body, window, offset, size_bytes)
        previous, self._previous = self._previous, envelope
        before = self._superblock.base.prev_local if previous is None else previous.hash
        if not segment.has_header and envelope.prev_local != before:
            # Without the file's key, only the chain shows that the frame belongs here (H-8).
            self.last_op = max(self.last_op + 1, envelope.op)
            return size_bytes
        self._chain.local_seq = envelope.local_seq
        self.last_op = max(self.last_op, envelope.op)
        if envelope.log_gen == self._superblock.log_gen:
            self._take_head(envelope, previous, f"{window.file}, byte {offset}")
        return size_bytes

    def _take_batch(self, body: bytes, window: ReadWindow, offset: int, size_bytes: int) -> None:
        try:
            batch = decode_batch(body)
        except BadBatch as bad:
            if bad.fault in NEWER_BATCH:
                raise DirectoryRefused(
                    f"{window.file}, byte {offset}: {bad}. The log was written by a later build;"
                    " open the directory with that one."
                ) from None
            return
        if batch.group_id == self._superblock.group_id and batch.op > self._superblock.base.op:
            links = batch.op, batch.hash, batch.prev, batch.view, batch.commit_op
            survivor = SalvagedBatch(*links, window.header, offset, size_bytes, window.file_key)
            self.survivors.setdefault(batch.op, {})[batch.hash] = survivor

    def _take_head(self, envelope: Envelope, previous: Envelope | None, place: str) -> None:
        """Learn the exact head from a frame of the current log, if the frame proves it."""
        log_view = self._superblock.log_view
        if envelope.accept_view > log_view:
            raise MemberBarred(
                f"{place}: case 8: written in view {envelope.accept_view}, but the superblock knows"
                f" only view {log_view}. The superblock is older than the log. Nothing was changed."
                " Replace the replica."
            )
        if not _shows_head(envelope, previous):
            return
        self.last_op = envelope.op
        is_named = envelope.kind == FrameKind.SEAL and envelope.body_hash != NO_HASH
        if is_named and envelope.accept_view == log_view:
            self.sealed = BatchId(envelope.op, envelope.body_hash)


def _shows_head(envelope: Envelope, previous: Envelope | None) -> bool:
    """Return whether the log ended at the frame's op when the frame was written.

    A frame that does not begin a write may be left from a write that a crash interrupted. A batch
    may be a repair copy (S-15), unless the directly preceding frame has the preceding op.
    """
    if envelope.kind == FrameKind.INST_COMMIT:
        return True  # The superblock names its log, so the bracket was complete.
    if envelope.kind == FrameKind.INST_BEGIN or not begins_write(envelope):
        return False
    return envelope.kind == FrameKind.SEAL or (
        previous is not None
        and (previous.local_seq, previous.op) == (envelope.local_seq - 1, envelope.op - 1)
        and previous.log_gen == envelope.log_gen
    )


def _read_block(
    window: ReadWindow, offset: int, *, has_header: bool
) -> tuple[bytes, list[UnitTag]]:
    """Return the first unit of a block and its tags, or no tags if they cannot be verified.

    A file's key is lost with its header. The tags of a block then verify each other: the window
    gets a key that fits one of them, and that key must fit all.
    """
    contents, numbers = split_units(window.get(offset, BLOCK_SIZE))
    first_unit = offset // BLOCK_SIZE * BLOCK_UNITS
    if not has_header:
        window.file_key = fitting_key(numbers[1], first_unit + 1)
    tags = [UnitTag(tag, unit, window.file_key) for unit, tag in enumerate(numbers, first_unit)]
    return contents[0], tags if has_header or all(tag.is_valid for tag in tags) else []
