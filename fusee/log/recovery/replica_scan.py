"""Recover the log of a replica in a group. The scan only reads.

In a standalone log, damage ends the log or prevents opening. A replica can fetch batches from its
peers, so an unreadable batch keeps its op and the scan continues after it (S-14). The log ends
where no newer frame follows. That end is certain if a unit there was never written, and uncertain
otherwise. If the frames do not form a consistent log, `fusee.log.recovery.salvage` takes over.
"""

from collections.abc import Iterable, Sequence

import msgspec

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.base.limits import BLOCK_SIZE, SEGMENT_SIZE
from fusee.log.batch import BadBatch, Batch
from fusee.log.bracket import begins_write
from fusee.log.content import BatchRange, FramePosition, LogContent
from fusee.log.frame import ENVELOPE_SIZE, Envelope, FrameKind, frame_bytes
from fusee.log.recovery.assembler import InconsistentLog, LogAssembler
from fusee.log.recovery.chain import Chain, frame_at
from fusee.log.recovery.damage import DISOWNED, DamageFinding, find_cause, later_envelopes
from fusee.log.recovery.log_end import EndClass, LogEnd, LogPosition
from fusee.log.recovery.read_window import ReadFunction, ReadWindow
from fusee.log.recovery.standalone_scan import load_headers
from fusee.log.recovery.uncertain_tail import count_lost, is_abandoned, last_op_hidden
from fusee.log.segment import DATA_START, SegmentHeader
from fusee.log.start_points import enter_segment
from fusee.log.superblock import BatchId, LogBase, Superblock
from fusee.log.tags import UNIT_CONTENT

type Later = tuple[LogPosition, Envelope]


class MemberBarred(DirectoryRefused):
    """This directory can no longer act as its member. The replica must be replaced (L-1)."""


class NeedsRebuild(MemberBarred):
    """The log has more damage than a scan can bridge. A member with peers rebuilds it (S-23)."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        """The position and the kind of the damage, without advice."""


class ReplicaScan:
    """One recovery pass over a replica's log. Call `run`, then read the results."""

    def __init__(
        self,
        read: ReadFunction,
        files: Iterable[str],
        superblock: Superblock,
        headers: Sequence[SegmentHeader] = (),
        piece_bytes: int | None = None,
    ) -> None:
        """With `headers`, the scan reads those segments and ignores `files`."""
        self._read = read
        self.superblock = superblock
        """After `run`, the superblock with the log view and vouch of the current log (I-3)."""
        try:
            self.headers = list(headers) or load_headers(read, files, superblock)
        except AcknowledgedDataLost as lost:
            if len(superblock.members) == 1:
                raise
            raise self._needs_rebuild(str(lost).split(". ")[0]) from None
        self._windows = [ReadWindow(read, header, piece_bytes) for header in self.headers]
        self._index = 0
        self._offset = superblock.base.offset
        self._chain = Chain(superblock.base, superblock)
        self._seq_max = 0
        self._assembly = LogAssembler(superblock.base)
        self._known_to = self._index, self._offset, self._chain.local_seq
        """Segment, offset and local_seq up to which no batch of the log can be missing."""
        self._gap_seq = self._gap_op = 0
        """The local_seq of a batch found after damage, and the highest op that the log can have
        reached if that batch is a repair copy.
        """
        self.is_sealed = True
        """Whether the last frame is a seal, and so a witness of all earlier frames."""

    @property
    def content(self) -> LogContent:
        """The current log, with its open bracket if there is one."""
        return self._assembly.content

    @property
    def commit_op(self) -> int:
        """The commit position that the log itself proves. It is never inside a gap (H-9)."""
        log = self.content.log
        op = max(log.base.op, self.superblock.checkpoint.op, min(log.commit_op, log.head.op))
        while log.damaged.get(op) == b"":
            op -= 1
        return op

    @property
    def candidates(self) -> dict[BatchId, Batch]:
        """Intact batches outside the log that may be copies of its damaged ones (H-11)."""
        damaged, found = self.content.log.damaged, self._assembly.candidates
        return {one: batch for one, batch in found.items() if one.op in damaged}

    @property
    def current(self) -> SegmentHeader:
        """The segment in which the log ends."""
        return self.headers[self._index]

    @property
    def prepared(self) -> SegmentHeader | None:
        """The segment after that one, if it exists already."""
        return self.headers[self._index + 1] if self._index + 1 < len(self.headers) else None

    def run(self) -> LogEnd:
        """Scan to the end. Raises `MemberBarred`, or `DirectoryRefused` for a newer format."""
        while (end := self.advance(SEGMENT_SIZE)) is None:
            pass
        return end

    def advance(self, size_bytes: int) -> LogEnd | None:
        """Like `run`, but return None after about `size_bytes`, or on entering a segment."""
        until = self._index, self._offset + size_bytes
        try:
            while (end := self._step()) is None and (self._index, self._offset) < until:
                pass
            return end
        except BadBatch as bad:
            raise DirectoryRefused(
                f"{self.current.file}, byte {self._offset}: {bad}. The log was written by a later"
                " build; open the directory with that one."
            ) from None
        except InconsistentLog as unclear:
            place = f"{self.current.file}, byte {self._offset}"
            raise self._needs_rebuild(f"{place}: {unclear}") from None

    def _needs_rebuild(self, reason: str) -> NeedsRebuild:
        advice = "Start the replica: it rebuilds its log and fetches the rest from the others."
        if len(self.superblock.members) == 1:
            advice = "This group has one replica. Restore this directory from a backup."
        return NeedsRebuild(f"{reason}. The log is damaged; nothing was changed. {advice}", reason)

    def _refusal(self, reason: str) -> MemberBarred:
        place = f"{self.current.file}, byte {self._offset}"
        return MemberBarred(f"{place}: {reason}. Nothing was changed. Replace the replica.")

    def _step(self) -> LogEnd | None:
        """Process the next frame, intact or damaged. Return the end of the log if there is none."""
        chain = self._chain
        for index, offset in ((self._index, self._offset), (self._index + 1, DATA_START)):
            found = frame_at(self._windows[index], offset) if index < len(self._windows) else None
            if found is not None and chain.is_continued_by(found[0]):
                self._go_to(index, offset)
                self._take(*found)
                return None
            if found is not None and chain.is_contradicted_by(found[0], offset):
                raise InconsistentLog(DISOWNED)
        chain.op = self.content.log.head.op
        finding, index, offset = self._find_cause()
        envelope, is_torn = finding.envelope, finding.has_older_unit
        if envelope is not None and is_abandoned(envelope, self.superblock):
            envelope = None
        later = None
        if is_torn or envelope is None:
            later = self._find_later(index, offset, proves=is_torn)
        if later is None and (is_torn or envelope is None):
            return self._close(finding, index, offset)
        if envelope is not None:
            self._go_to(index, offset)
            self._take(envelope, None, frame_bytes(envelope.body_bytes))
        elif later is not None:
            self._jump(*later)
        return None

    def _take(self, envelope: Envelope, body: bytes | None, size_bytes: int) -> None:
        """Add the next frame to the log. `body` is None if it is damaged."""
        superblock = self.superblock
        view_max = superblock.view
        if envelope.kind <= FrameKind.SEAL and envelope.log_gen % 2 == 0:
            view_max = max(superblock.log_view, self.content.view)
        if envelope.accept_view > view_max:
            raise self._refusal(
                f"case 8: written in view {envelope.accept_view}, but the superblock knows only"
                f" view {view_max}. The superblock is older than the log"
            )
        if is_abandoned(envelope, superblock):
            raise InconsistentLog(
                f"op {envelope.op} was written in an older view than the log view"
            )
        unit = bytes(self._windows[self._index].get(self._offset, BLOCK_SIZE)[:UNIT_CONTENT])
        place = FramePosition(self.current.number, self._offset, size_bytes)
        self._assembly.take(envelope, unit, body, place)
        # A repair copy does not show where the head was, and the frame that did may be missing.
        is_clear = not self._assembly.may_miss_batch
        if self._offset == DATA_START and self._index and is_clear:
            after = self._chain.local_seq, self._chain.prev_local
            batch = BatchId(envelope.op, envelope.body_hash)
            content, kind = self.content, envelope.kind
            begun = unit[ENVELOPE_SIZE:]
            enter_segment(content, place.segment, after, kind, batch, envelope.log_gen, begun)
        self._chain.accept(envelope, None)
        self._offset += size_bytes
        if is_clear:
            self._known_to = self._index, self._offset, envelope.local_seq
            if envelope.local_seq > self._gap_seq:
                self._gap_op = 0
        self.is_sealed = envelope.kind == FrameKind.SEAL

    def _go_to(self, index: int, offset: int) -> None:
        """Move to another position, and free the buffers of the segments that are left."""
        for left in range(self._index, index):
            self._windows[left] = ReadWindow(self._read, self.headers[left])
        self._index, self._offset = index, offset

    # ------------------------------------------------------------ damage

    def _find_cause(self) -> tuple[DamageFinding, int, int]:
        """Classify the position where the chain stops, or else the start of the next segment."""
        windows, index, offset = self._windows, self._index, self._offset
        finding = find_cause(windows[index], offset, self._chain)
        if finding.proves_lost_write:
            raise InconsistentLog(DISOWNED)
        if finding.has_older_unit and index + 1 < len(windows):
            # The missing frame may not have fitted here. It would then start the next segment.
            first = find_cause(windows[index + 1], DATA_START, self._chain)
            if not first.has_older_unit or (finding.case == 1 and first.case in (2, 3)):
                return first, index + 1, DATA_START
        return finding, index, offset

    def _find_later(self, index: int, offset: int, *, proves: bool) -> Later | None:
        """Return the next intact frame after a position.

        With `proves`, return it only if some later frame proves that the missing one was durable.
        Without such a witness, a never-written unit marks the end of the log (S-9).
        """
        first: Later | None = None
        first_op = 0
        found = later_envelopes(self._read, self.headers[index:], offset + BLOCK_SIZE, self._chain)
        for place, envelope in found:
            self._seq_max = max(self._seq_max, envelope.local_seq)
            if is_abandoned(envelope, self.superblock):
                continue
            if first is None:
                first, first_op = (place, envelope), self._expected_op(envelope)
            if not proves or begins_write(envelope) or envelope.durable_op >= first_op:
                return first
        return None

    def _expected_op(self, envelope: Envelope) -> int:
        """Return the op that a witness must cover, given the first frame after the damage."""
        bracket_op = self._bracket_head_op(envelope)
        if bracket_op is not None:
            return bracket_op + 1
        return envelope.op + (envelope.kind != FrameKind.BATCH)

    def _bracket_head_op(self, envelope: Envelope) -> int | None:
        """Return the open bracket's head op, if the frame belongs to that bracket or to its log."""
        bracket = self.content.bracket
        if bracket is not None and bracket.log_gen == (envelope.log_gen - 1 | 1):
            return bracket.stretch.head.op
        return None

    def _jump(self, place: LogPosition, envelope: Envelope) -> None:
        """Continue the scan at a later frame, without checking its link to the previous one."""
        chain = self._chain
        if envelope.kind == FrameKind.BATCH and envelope.log_gen % 2 == 0:
            head_op = self._bracket_head_op(envelope) or self.content.log.head.op
            settled_op = max(head_op, self.superblock.checkpoint.op)
            is_older = envelope.accept_view < self.superblock.log_view
            if is_older and envelope.op > settled_op + 2 and not self._is_followed(place, envelope):
                # It may be left from an interrupted write that a later view dropped.
                raise InconsistentLog(f"cannot prove that op {envelope.op} belongs to this log")
            # It may be a repair copy of the first lost batch. Only the next frame can tell (S-15).
            segments = self.headers[self._index :]
            lost = count_lost(self._read, segments, self._offset, chain.local_seq, place)
            self._gap_seq = envelope.local_seq
            self._gap_op = max(self._gap_op, envelope.op - 1 + lost)
        self._go_to(place.segment - self.headers[0].number, place.offset)
        chain.local_seq, chain.boot_count = envelope.local_seq - 1, envelope.boot_count
        chain.prev_local = envelope.prev_local
        self._assembly.skip()

    def _is_followed(self, place: LogPosition, envelope: Envelope) -> bool:
        """Return whether a frame begins a write, or is chained to a later one that does (S-25).

        No write is ever chained to the remains of an interrupted write that the log has dropped.
        """
        if begins_write(envelope):
            return True
        segments = self.headers[place.segment - self.headers[0].number :]
        for _, later in later_envelopes(self._read, segments, place.offset, self._chain):
            if later.prev_local == envelope.hash:
                if begins_write(later):
                    return True
                envelope = later
        return False

    # ------------------------------------------------------------ the end

    def _close(self, finding: DamageFinding, index: int, offset: int) -> LogEnd:
        content, chain = self.content, self._chain
        self._reconcile_superblock()
        checkpoint = self.superblock.checkpoint
        content.log.name(checkpoint.at)
        content.log.cover(checkpoint.op)
        if not finding.has_older_unit and self._has_distant_frame(index, offset):
            raise InconsistentLog(
                "frames follow a damaged region that is too long for the scan to cross"
            )
        found = self.headers[index]
        is_certain = finding.has_older_unit and not self._assembly.may_miss_batch
        is_certain = is_certain and self._gap_op <= content.log.head.op
        doubt_op = 0 if is_certain else max(self._gap_op, self._last_op_hidden())
        if not finding.has_older_unit:
            self._go_to(index, offset)  # The next write overwrites the uncertain frame.
        if content.log.head.op < checkpoint.op and not is_certain:
            self._restart_after(checkpoint.at)
        head = content.log.head
        end = LogEnd(
            op=head.op,
            hash=head.hash,
            view=0,
            ts_us=max(self._assembly.ts_us, checkpoint.ts_us),
            local_seq=chain.local_seq,
            prev_local=chain.prev_local,
            boot_count=chain.boot_count,
            witnessed_op=head.op if self.is_sealed else 0,
            seq_max=self._seq_max,
            write_segment=self.current.number,
            write_offset=self._offset,
            place=LogPosition(found.number, found.file, offset, head.op + 1),
            end_class=EndClass.TORN if is_certain else EndClass.UNKNOWN,
            case=finding.case,
            reason=finding.reason,
            doubt_op=doubt_op,
        )
        self._check_vouch(end)
        return end

    def _has_distant_frame(self, index: int, offset: int) -> bool:
        """Return whether any frame of the log follows a position, at any distance (S-12)."""
        segments = self.headers[index:]
        all_bytes = sum(header.size_bytes for header in segments)
        found = later_envelopes(self._read, segments, offset + BLOCK_SIZE, self._chain, all_bytes)
        return any(not is_abandoned(envelope, self.superblock) for _, envelope in found)

    def _last_op_hidden(self) -> int:
        index, offset, local_seq = self._known_to
        head_op = self.content.log.head.op
        return last_op_hidden(self._read, self.headers[index:], offset, local_seq, head_op)

    def _restart_after(self, checkpoint: BatchId) -> None:
        """Restart the log, empty, at the current position.

        The checkpoint covers the unreadable part.
        """
        chain, content = self._chain, self.content
        base = LogBase(
            self.current.number,
            self._offset,
            checkpoint.op,
            checkpoint.hash,
            chain.local_seq,
            chain.prev_local,
            content.log_gen,
        )
        content.log, content.starts = BatchRange(checkpoint), []
        self.superblock = msgspec.structs.replace(self.superblock, base=base)

    def _reconcile_superblock(self) -> None:
        """Make the superblock's log view and vouch match the log that the scan found (I-3)."""
        content, superblock = self.content, self.superblock
        bracket = self._assembly.last_begun
        if bracket is not None and bracket.log_gen + 1 == superblock.log_gen:
            # Its last frame is damaged, but the superblock records that it was durable.
            self._assembly.settle(superblock.log_gen, bracket.stretch.head)
        if content.log_gen == superblock.log_gen:
            return
        if content.view <= superblock.log_view:
            raise InconsistentLog("the log that the superblock names cannot be read")
        self.superblock = msgspec.structs.replace(
            superblock,
            log_view=content.view,
            vouch=content.start,
            unknown=None,
            log_gen=content.log_gen,
        )

    def _check_vouch(self, end: LogEnd) -> None:
        """Raise `InconsistentLog` unless the log reaches its vouch and its checkpoint (I-4,
        C-12)."""
        superblock = self.superblock
        vouch, unknown = superblock.vouch, superblock.unknown
        doubt_op = 0 if unknown is None else unknown.last_op
        if not end.is_certain:
            doubt_op = max(doubt_op, end.op + 1)
        durable_op = max(vouch.op, superblock.checkpoint.op)
        if durable_op > max(end.op, doubt_op):
            raise InconsistentLog(f"the log ends at op {end.op}, but op {durable_op} was durable")
