"""Classify the position at which the chain of frames stops: torn, faulty or unknown.

This is the slow path of the recovery scan, run once at the end of a log. It inspects the tags at
that position, then searches the rest of the log for a witness: a later frame that says the missing
batch was durable (S-12). With a witness, any damage counts as lost data.

The case numbers refer to the table in docs/internals/log.md.
"""

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from fusee.base.advice import RESTORE_OR_REPLACE
from fusee.base.errors import DirectoryRefused
from fusee.base.limits import BLOCK_SIZE, FRAME_BYTES_MAX, WRITES_IN_FLIGHT_MAX
from fusee.log.batch import HEADER_SIZE, BadBatch, BatchFault, decode_header
from fusee.log.frame import (
    ENVELOPE_SIZE,
    BadFrame,
    Envelope,
    FrameFault,
    FrameKind,
    decode_envelope,
    frame_bytes,
    split_units,
)
from fusee.log.recovery.log_end import EndClass, LogPosition
from fusee.log.recovery.read_window import ReadFunction, ReadWindow
from fusee.log.segment import DATA_START, SegmentHeader
from fusee.log.superblock import BatchId, SuperblockFault, SuperblockRefused
from fusee.log.tags import (
    BLOCK_UNITS,
    SEQ_MASK,
    UNIT_CONTENT,
    UNIT_TAG,
    UnitTag,
    is_older,
)
lazy from fusee.log.recovery.chain import Chain

SEARCH_BYTES = FRAME_BYTES_MAX * (1 + WRITES_IN_FLIGHT_MAX)
"""How far to search for a witness: past the longest frame and all writes in flight with it."""

DISOWNED = "the disk lost a write: this frame, from a later boot, follows a frame that is gone"

_NEWER_FORMAT = {FrameFault.OTHER_FORMAT, FrameFault.UNKNOWN_KIND, FrameFault.UNKNOWN_FLAGS}
NEWER_BATCH = {BatchFault.OTHER_FORMAT, BatchFault.UNKNOWN_KIND, BatchFault.UNKNOWN_FLAGS}
"""The faults that mean a batch was written by a newer release, not that it is damaged."""


class DamageFinding(msgspec.Struct, frozen=True):
    """The classification of one position by its own tags, before the search for a witness."""

    case: int
    reason: str
    identity: BatchId | None = None
    envelope: Envelope | None = None
    """The frame's envelope, if it is intact and continues the chain."""
    proves_lost_write: bool = False
    """Whether a later boot wrote this frame after a different predecessor (S-18)."""

    @property
    def has_older_unit(self) -> bool:
        """Whether a unit of the place is provably older than the frame that belongs there."""
        return self.case in (1, 2, 3, 7)


class Evidence(msgspec.Struct, frozen=True):
    """The result of the search for later frames. Any intact envelope sets `is_later_frame`."""

    witness: LogPosition | None
    is_later_frame: bool
    seq_max: int
    next_batch: LogPosition | None = None
    """The position of the next batch, if found. The damaged frame before it is then a seal."""
    after_lost_seal: LogPosition | None = None
    """The position of the next batch, if its own envelope proves that a seal before it is gone."""


def end_class(finding: DamageFinding, evidence: Evidence) -> tuple[EndClass, int, str]:
    """Combine a finding and the evidence into the class, case number and reason of the end."""
    if evidence.witness is not None:
        text = f"{finding.reason}; a later frame proves that the batch had been durable"
        return EndClass.FAULTY, 6, text
    if finding.proves_lost_write:
        return EndClass.FAULTY, 6, DISOWNED
    may_be_seal = finding.identity is None and not finding.has_older_unit
    if evidence.next_batch is not None and may_be_seal:
        # A frame is written only after the previous one is durable, so that batch may have been
        # acknowledged. Ending the log here would drop it although it is readable.
        text = f"{finding.reason}; the next batch follows it intact"
        return EndClass.FAULTY, 6, text
    if evidence.after_lost_seal is not None:
        text = f"{finding.reason}; the disk lost a seal that was durable before the next batch"
        return EndClass.FAULTY, 6, text
    if evidence.is_later_frame and finding.case != 7:
        text = f"{finding.reason}; a frame that was in flight with it is intact"
        return (EndClass.TORN if finding.has_older_unit else EndClass.FAULTY), 10, text
    if finding.has_older_unit:
        return EndClass.TORN, finding.case, finding.reason
    known = EndClass.FAULTY if finding.case == 4 else EndClass.UNKNOWN
    return known, finding.case, finding.reason


def find_cause(window: ReadWindow, offset: int, chain: Chain) -> DamageFinding:
    """Classify a position that `next_frame` rejected, by its tags (cases 1 to 5 and 7)."""
    if offset + BLOCK_SIZE > window.size_bytes:
        return DamageFinding(1, "the segment is full and the next one holds nothing")
    block = window.get(offset, BLOCK_SIZE)
    contents, tags = split_units(block)
    first_unit = offset // BLOCK_SIZE * BLOCK_UNITS
    head = UnitTag(tags[0], first_unit, window.file_key)
    expected_seq = _expected_seq(window, chain)
    if head.is_valid and is_older(head.seq, expected_seq):
        return DamageFinding(1, "never written")
    envelope = checked_envelope(contents[0], head, window, offset, chain) if head.is_first else None
    if envelope is not None and not chain.is_continued_by(envelope):
        reason = "a stale frame from an earlier use of the file, or from a boot that crashed"
        return DamageFinding(
            7, reason, proves_lost_write=chain.is_contradicted_by(envelope, offset)
        )
    if envelope is None:
        if _is_torn(tags, first_unit, window.file_key, expected_seq):
            return DamageFinding(3, "torn: unreadable header beside a unit that was never written")
        return DamageFinding(5, "unreadable header, and nothing proves that it was never written")
    size_bytes = min(frame_bytes(envelope.body_bytes), window.size_bytes - offset)
    contents, tags = split_units(window.get(offset, size_bytes))
    if _is_torn(tags, first_unit, window.file_key, expected_seq):
        return DamageFinding(2, "torn: a unit of the frame was never written", envelope=envelope)
    if envelope.kind == FrameKind.SEAL:
        # A seal holds no batch, but the link to the next frame is broken.
        reason = "a damaged seal, and nothing proves that no batch followed it"
        return DamageFinding(5, reason, envelope=envelope)
    _check_newer_batch(contents, envelope, window, offset)
    identity = BatchId(envelope.op, envelope.body_hash)
    return DamageFinding(4, "completely written, but its content is damaged", identity, envelope)


def _expected_seq(window: ReadWindow, chain: Chain) -> int:
    return max(chain.local_seq + 1, window.header.first_seq)


def _is_torn(tags: list[int], first_unit: int, file_key: int, expected_seq: int) -> bool:
    """Return whether any unit is provably older than the last write to these units.

    That write has at least `expected_seq`, or a higher one if a unit's tag shows it. If a boot
    crashes while it overwrites a frame that an earlier boot left torn, both writes are newer than
    the last accepted frame. The older one's units then prove that the newer write is torn.
    """
    seqs: list[int] = []
    for index, tag in enumerate(tags):
        unit = UnitTag(tag, first_unit + index, file_key)
        if unit.is_valid:
            seqs.append(unit.seq)
    newest_seq = expected_seq
    for seq in seqs:
        if not is_older(seq, expected_seq):
            newest_seq = max(newest_seq, expected_seq + ((seq - expected_seq) & SEQ_MASK))
    return any(is_older(seq, newest_seq) for seq in seqs)


def checked_envelope(
    content: bytes, tag: UnitTag, window: ReadWindow, offset: int, chain: Chain
) -> Envelope | None:
    """Return the envelope in a first unit, or None if it is damaged.

    Raises `DirectoryRefused` if a newer release wrote it, or if it is newer than the superblock.
    """
    try:
        envelope = decode_envelope(content)
    except BadFrame as bad:
        if bad.fault in _NEWER_FORMAT:
            raise DirectoryRefused(
                f"{window.file}, byte {offset}: {bad.fault}. The log was written by a later"
                " build; open the directory with that one."
            ) from None
        return None
    if envelope.kind in (FrameKind.INST_BEGIN, FrameKind.INST_COMMIT) and not chain.is_of_group:
        raise DirectoryRefused(
            f"{window.file}, byte {offset}: only a group member writes an install bracket, but the"
            " superblock has no group. The superblock is older than the log. Replace the replica."
        )
    if tag.seq != envelope.local_seq & SEQ_MASK:
        return None
    # The superblock records a boot or a view before the first frame of either is written.
    if envelope.boot_count > chain.boot_count_max or envelope.accept_view > chain.view_max:
        raise SuperblockRefused(
            SuperblockFault.OUTDATED,
            f"{window.file}, byte {offset}, op {envelope.op}: case 8: written in boot"
            f" {envelope.boot_count} and view {envelope.accept_view}, but the superblock knows"
            f" only boot {chain.boot_count_max} and view {chain.view_max}. The superblock is older"
            f" than the log. {RESTORE_OR_REPLACE}",
        )
    return envelope


def _check_newer_batch(
    contents: list[bytes], envelope: Envelope, window: ReadWindow, offset: int
) -> None:
    """Raise `DirectoryRefused` for a batch of a newer format, which must not pass for damage."""
    if envelope.kind != FrameKind.BATCH:
        return
    try:
        decode_header(contents[0][ENVELOPE_SIZE : ENVELOPE_SIZE + HEADER_SIZE])
    except BadBatch as bad:
        if bad.fault in NEWER_BATCH:
            raise DirectoryRefused(
                f"{window.file}, byte {offset}, op {envelope.op}: {bad.fault}. The log was"
                " written by a later build; open the directory with that one."
            ) from None


def find_evidence(
    read: ReadFunction,
    segments: Sequence[SegmentHeader],
    offset: int,
    chain: Chain,
    own: LogPosition | None,
) -> Evidence:
    """Search forward from `offset` of the first segment for later frames of this log.

    `own` is the position of the frame being classified, which cannot be its own witness.
    """
    witness: LogPosition | None = None
    next_batch: LogPosition | None = None
    after_lost_seal: LogPosition | None = None
    is_later_frame = False
    seq_max = chain.local_seq
    for place, envelope in _search(read, segments, offset, chain):
        if own is not None and (own.segment, own.offset) == (place.segment, place.offset):
            continue
        is_later_frame = True
        seq_max = max(seq_max, envelope.local_seq)
        if envelope.durable_op > chain.op:
            witness = place
            break
        is_batch = envelope.kind == FrameKind.BATCH
        # A frame of an older boot is a leftover from an uncertain end that was abandoned.
        if is_batch and envelope.op == chain.op + 1 and envelope.boot_count >= chain.boot_count:
            next_batch = next_batch or place
            if _follows_lost_seal(envelope, chain):
                after_lost_seal = place
    return Evidence(witness, is_later_frame, seq_max, next_batch, after_lost_seal)


def _search(
    read: ReadFunction, segments: Sequence[SegmentHeader], offset: int, chain: Chain
) -> Iterator[tuple[LogPosition, Envelope]]:
    """Yield the later envelopes, also those after a segment that a full trim ended early (S-27)."""
    yield from later_envelopes(read, segments, offset, chain)
    is_next_far = len(segments) > 1 and segments[0].size_bytes - offset > SEARCH_BYTES // 2
    if is_next_far and any(later_envelopes(read, segments[1:], DATA_START, chain, BLOCK_SIZE)):
        yield from later_envelopes(read, segments[1:], DATA_START, chain)


def _follows_lost_seal(next_batch: Envelope, chain: Chain) -> bool:
    """Return whether the next batch proves that a seal before it was durable, and is gone (S-7).

    Only a frame of the newest boot is proof, because an open may have abandoned any other.
    """
    return (
        next_batch.boot_count == chain.boot_count_max
        and next_batch.durable_op == chain.op > 0
        and next_batch.local_seq > chain.local_seq + 1
        and next_batch.prev_local != chain.prev_local
    )


def later_envelopes(
    read: ReadFunction,
    segments: Iterable[SegmentHeader],
    offset: int,
    chain: Chain,
    search_bytes: int = SEARCH_BYTES,
) -> Iterator[tuple[LogPosition, Envelope]]:
    """Yield the intact envelopes from `offset` on that are newer than the last accepted frame."""
    left_bytes = search_bytes
    for header in segments:
        window = ReadWindow(read, header)
        expected_seq = _expected_seq(window, chain)
        while offset < header.size_bytes and left_bytes > 0:
            size = min(window.piece_bytes, header.size_bytes - offset, left_bytes)
            data = window.get(offset, size)
            for start in range(0, size, BLOCK_SIZE):
                tag = UNIT_TAG.unpack_from(data, start + UNIT_CONTENT)[0]
                if is_older(tag >> 25, expected_seq):
                    continue
                head = UnitTag(tag, (offset + start) // BLOCK_SIZE * BLOCK_UNITS, window.file_key)
                if not (head.is_valid and head.is_first):
                    continue
                envelope = checked_envelope(
                    bytes(data[start : start + UNIT_CONTENT]), head, window, offset + start, chain
                )
                if envelope is None:
                    continue
                yield LogPosition(header.number, header.file, offset + start, envelope.op), envelope
            offset += size
            left_bytes -= size
        offset = DATA_START
