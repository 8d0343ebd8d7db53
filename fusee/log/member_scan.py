"""Reading back the log of a member of a group.

Alone, damage ends a log or refuses it. A member has others to ask: batches that cannot be
read keep their places, and the scan goes on behind them (S-14). The log ends where nothing
newer lies behind: with certainty if a unit there was never written, in doubt otherwise.
Where the frames do not add up to a log, `fusee.log.salvage` takes over.

Nothing is written here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.base.limits import BLOCK_SIZE
from fusee.log.assembly import Assembly, Unclear
from fusee.log.batch import BadBatch
from fusee.log.bracket import begins_write
from fusee.log.chain import Chain, frame_at
from fusee.log.content import FramePlace, Stretch
from fusee.log.damage import DISOWNED, find_cause, later_envelopes
from fusee.log.doubt import count_lost, is_given_up, last_op_hidden
from fusee.log.ending import EndClass, LogEnd, Place
from fusee.log.frame import ENVELOPE_SIZE, FrameKind, frame_bytes
from fusee.log.scan import load_headers
from fusee.log.segment import DATA_START
from fusee.log.starts import enter_segment
from fusee.log.superblock import BatchId, LogBase
from fusee.log.tags import UNIT_CONTENT
from fusee.log.window import Window

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.log.batch import Batch
    from fusee.log.content import LogContent
    from fusee.log.damage import Finding
    from fusee.log.frame import Envelope
    from fusee.log.segment import SegmentHeader
    from fusee.log.superblock import Superblock
    from fusee.log.window import Read

    Later = tuple[Place, Envelope]


class MemberBarred(DirectoryRefused):
    """This disk must not speak for its member any more: the replica is to be replaced (L-1)."""


class NeedsRebuild(MemberBarred):
    """The log has more damage than a scan can bridge. A member with peers rebuilds it (S-23)."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        """The place and the kind of the damage, without advice."""


class MemberScan:
    """One pass over the log of a member. `run` does it all."""

    def __init__(self, read: Read, files: Iterable[str], superblock: Superblock) -> None:
        self._read = read
        self.superblock = superblock
        """With the log view and vouch of the log in force, once `run` has returned (I-3)."""
        try:
            self.headers = load_headers(read, files, superblock)
        except AcknowledgedDataLost as lost:
            if len(superblock.members) == 1:
                raise
            raise self._needs_rebuild(str(lost).split(". ")[0]) from None
        self._windows = [Window(read, header) for header in self.headers]
        self._index = 0
        self._offset = superblock.base.offset
        self._chain = Chain(superblock.base, superblock)
        self._seq_max = 0
        self._assembly = Assembly(superblock.base)
        self._known_to = self._index, self._offset, self._chain.local_seq
        """Segment, offset and local_seq up to which no batch of the log can be missing."""
        self._gap_seq = self._gap_op = 0
        """local_seq of a batch behind damage, and how far the log went at most if it is a copy."""
        self.is_sealed = True
        """Whether the last frame is a witness of all before it."""

    @property
    def content(self) -> LogContent:
        """The log in force."""
        return self._assembly.content

    @property
    def commit_op(self) -> int:
        """Up to here the batches themselves say that they are decided. Never in a gap (H-9)."""
        log = self.content.log
        op = max(log.base.op, self.superblock.checkpoint.op, min(log.commit_op, log.head.op))
        while log.damaged.get(op) == b"":
            op -= 1
        return op

    @property
    def candidates(self) -> dict[BatchId, Batch]:
        """Whole batches outside of the log that may be among its damaged ones (H-11)."""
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
        """Read to the end. Raises `MemberBarred`, or `DirectoryRefused` for a later build's log."""
        try:
            while (end := self._step()) is None:
                pass
            return end
        except BadBatch as bad:
            raise DirectoryRefused(
                f"{self.current.file}, byte {self._offset}: {bad}. The log was written by a later"
                " build; open the directory with that one."
            ) from None
        except Unclear as unclear:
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
        """Take the next frame, whole or damaged, or return the end if there is none."""
        chain = self._chain
        for index, offset in ((self._index, self._offset), (self._index + 1, DATA_START)):
            found = frame_at(self._windows[index], offset) if index < len(self._windows) else None
            if found is not None and chain.is_continued_by(found[0]):
                self._go_to(index, offset)
                self._take(*found)
                return None
            if found is not None and chain.is_disowned_by(found[0], offset):
                raise Unclear(DISOWNED)
        chain.op = self.content.log.head.op
        finding, index, offset = self._find_cause()
        envelope, is_torn = finding.envelope, finding.has_older_unit
        if envelope is not None and is_given_up(envelope, self.superblock):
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
        """Take the next frame; `body` is None where it is damaged."""
        superblock = self.superblock
        view_max = superblock.view
        if envelope.kind <= FrameKind.SEAL and envelope.log_gen % 2 == 0:
            view_max = max(superblock.log_view, self.content.view)
        if envelope.accept_view > view_max:
            raise self._refusal(
                f"case 8: written in view {envelope.accept_view}, and the superblock knows only"
                f" view {view_max}. It is older than the log"
            )
        if is_given_up(envelope, superblock):
            raise Unclear(f"op {envelope.op} is of an older view than the log has there")
        unit = bytes(self._windows[self._index].get(self._offset, BLOCK_SIZE)[:UNIT_CONTENT])
        place = FramePlace(self.current.number, self._offset, size_bytes)
        self._assembly.take(envelope, unit, body, place)
        # A copy does not say how far the log went before it, and the frame that did may be missing.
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
        """Go on elsewhere; what was read of a segment that is left is let go of."""
        for left in range(self._index, index):
            self._windows[left] = Window(self._read, self.headers[left])
        self._index, self._offset = index, offset

    # ------------------------------------------------------------ damage

    def _find_cause(self) -> tuple[Finding, int, int]:
        """Classify the place where no frame goes on, or the start of the next segment."""
        windows, index, offset = self._windows, self._index, self._offset
        finding = find_cause(windows[index], offset, self._chain)
        if finding.disowns_last:
            raise Unclear(DISOWNED)
        if finding.has_older_unit and index + 1 < len(windows):
            # The frame may not have fitted here; then it is the next segment's first.
            first = find_cause(windows[index + 1], DATA_START, self._chain)
            if not first.has_older_unit or (finding.case == 1 and first.case in (2, 3)):
                return first, index + 1, DATA_START
        return finding, index, offset

    def _find_later(self, index: int, offset: int, *, proves: bool) -> Later | None:
        """Return the next whole frame behind a place.

        With `proves` only if one behind it was submitted when what belongs here was durable;
        otherwise a unit that was never written says that this is the end (S-9).
        """
        first: Later | None = None
        first_op = 0
        found = later_envelopes(self._read, self.headers[index:], offset + BLOCK_SIZE, self._chain)
        for place, envelope in found:
            self._seq_max = max(self._seq_max, envelope.local_seq)
            if is_given_up(envelope, self.superblock):
                continue
            if first is None:
                first, first_op = (place, envelope), self._expected_op(envelope)
            if not proves or begins_write(envelope) or envelope.durable_op >= first_op:
                return first
        return None

    def _expected_op(self, envelope: Envelope) -> int:
        """Return the op that is missing where a frame of a bracket is the next whole one."""
        bracket_op = self._bracket_head_op(envelope)
        if bracket_op is not None:
            return bracket_op + 1
        return envelope.op + (envelope.kind != FrameKind.BATCH)

    def _bracket_head_op(self, envelope: Envelope) -> int | None:
        """Return the head of the open bracket, if this frame is of it or of its log."""
        bracket = self.content.bracket
        if bracket is not None and bracket.log_gen == (envelope.log_gen - 1 | 1):
            return bracket.stretch.head.op
        return None

    def _jump(self, place: Place, envelope: Envelope) -> None:
        """Go on at a later frame, whoever came before it."""
        chain = self._chain
        if envelope.kind == FrameKind.BATCH and envelope.log_gen % 2 == 0:
            head_op = self._bracket_head_op(envelope) or self.content.log.head.op
            settled_op = max(head_op, self.superblock.checkpoint.op)
            is_older = envelope.accept_view < self.superblock.log_view
            if is_older and not begins_write(envelope) and envelope.op > settled_op + 2:
                # It may be left of a write that was cut off, and a later view began without it.
                raise Unclear(f"nothing shows that op {envelope.op} is of this log")
            # It may be a copy of the first that is lost, and only the next frame says so (S-15).
            segments = self.headers[self._index :]
            lost = count_lost(self._read, segments, self._offset, chain.local_seq, place)
            self._gap_seq = envelope.local_seq
            self._gap_op = max(self._gap_op, envelope.op - 1 + lost)
        self._go_to(place.segment - self.headers[0].number, place.offset)
        chain.local_seq, chain.boot_count = envelope.local_seq - 1, envelope.boot_count
        chain.prev_local = envelope.prev_local
        self._assembly.skip()

    # ------------------------------------------------------------ the end

    def _close(self, finding: Finding, index: int, offset: int) -> LogEnd:
        content, chain = self.content, self._chain
        self._take_promises()
        checkpoint = self.superblock.checkpoint
        content.log.name(checkpoint.at)
        content.log.cover(checkpoint.op)
        if not finding.has_older_unit and self._has_distant_frame(index, offset):
            raise Unclear("frames lie behind more damage than a scan searches through")
        found = self.headers[index]
        is_certain = finding.has_older_unit and not self._assembly.may_miss_batch
        is_certain = is_certain and self._gap_op <= content.log.head.op
        doubt_op = 0 if is_certain else max(self._gap_op, self._last_op_hidden())
        if not finding.has_older_unit:
            self._go_to(index, offset)  # What is in doubt is written over first.
        if content.log.head.op < checkpoint.op and not is_certain:
            self._begin_behind(checkpoint.at)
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
            place=Place(found.number, found.file, offset, head.op + 1),
            end_class=EndClass.TORN if is_certain else EndClass.UNKNOWN,
            case=finding.case,
            reason=finding.reason,
            doubt_op=doubt_op,
        )
        self._check_vouch(end)
        return end

    def _has_distant_frame(self, index: int, offset: int) -> bool:
        """Return whether any frame of the log lies behind a place, however far (S-12)."""
        segments = self.headers[index:]
        all_bytes = sum(header.size_bytes for header in segments)
        found = later_envelopes(self._read, segments, offset + BLOCK_SIZE, self._chain, all_bytes)
        return any(not is_given_up(envelope, self.superblock) for _, envelope in found)

    def _last_op_hidden(self) -> int:
        index, offset, local_seq = self._known_to
        head_op = self.content.log.head.op
        return last_op_hidden(self._read, self.headers[index:], offset, local_seq, head_op)

    def _begin_behind(self, checkpoint: BatchId) -> None:
        """Let the log begin where it ends: what cannot be read is in the checkpoint."""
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
        content.log, content.starts = Stretch(checkpoint), []
        self.superblock = msgspec.structs.replace(self.superblock, base=base)

    def _take_promises(self) -> None:
        """Let log, log view and vouch be one pair (I-3)."""
        content, superblock = self.content, self.superblock
        bracket = self._assembly.last_begun
        if bracket is not None and bracket.log_gen + 1 == superblock.log_gen:
            # Its end is damaged, but the superblock was told that it was durable.
            self._assembly.settle(superblock.log_gen, bracket.stretch.head)
        if content.log_gen == superblock.log_gen:
            return
        if content.view <= superblock.log_view:
            raise Unclear("the log that the superblock names cannot be read")
        self.superblock = msgspec.structs.replace(
            superblock,
            log_view=content.view,
            vouch=content.start,
            unknown=None,
            log_gen=content.log_gen,
        )

    def _check_vouch(self, end: LogEnd) -> None:
        """I-4, C-12: the log reaches what it was vouched to begin with, and its checkpoint."""
        superblock = self.superblock
        vouch, unknown = superblock.vouch, superblock.unknown
        doubt_op = 0 if unknown is None else unknown.last_op
        if not end.is_certain:
            doubt_op = max(doubt_op, end.op + 1)
        durable_op = max(vouch.op, superblock.checkpoint.op)
        if durable_op > max(end.op, doubt_op):
            raise Unclear(f"it ends at op {end.op}, and op {durable_op} was durable")
