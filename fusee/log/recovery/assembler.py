"""Assemble a replica's log from its frames, in the order in which they were written.

Every frame names the previous batch of its log, so the scan can identify a batch that is missing:

    batch 7 | garbage | batch 9, after 8 with hash h      ->  8 is damaged, and its hash is h

Every frame also names the log that it belongs to. So a bracket whose last frame is unreadable still
counts as installed if a later frame belongs to its log (I-1, I-3).
"""

from fusee.base.checksum import NO_HASH
from fusee.base.limits import STOP_STEPS_BYTES
from fusee.log.batch import HEADER_SIZE, BadBatch, Batch, decode_batch, decode_header
from fusee.log.bracket import BracketNote, note_of
from fusee.log.content import BatchRange, Bracket, FramePosition, LogContent
from fusee.log.frame import ENVELOPE_SIZE, Envelope, FrameKind
from fusee.log.recovery.damage import NEWER_BATCH
from fusee.log.superblock import BatchId, LogBase


class InconsistentLog(Exception):
    """The frames do not form a consistent log: too much is damaged to infer from the rest."""


class LogAssembler:
    """The log and the open bracket that result from the frames read so far."""

    def __init__(self, base: LogBase) -> None:
        self.content = LogContent(base)
        self.ts_us = 0
        self.candidates: dict[BatchId, Batch] = {}
        """Batches from brackets, at ops where the log has a gap. They may fill it (H-11)."""
        self._candidate_bytes = 0
        self.may_miss_batch = False
        """Whether a frame is missing that may have held the log's next batch."""
        self._may_miss_staged = False
        """Whether a frame is missing that may have begun or continued a bracket."""
        self._earlier: Bracket | None = None
        """The damaged bracket before one whose first frame is missing.

        It may have been installed.
        """

    def skip(self) -> None:
        """Record that at least one unidentified frame is missing before the next one."""
        self.may_miss_batch = self._may_miss_staged = True

    def take(
        self, envelope: Envelope, unit: bytes, body: bytes | None, place: FramePosition
    ) -> None:
        """Add the next frame. `unit` is its first unit, and `body` is None if it is damaged.

        The log may start inside the bracket that installed it. Later frames of an older log were
        written before that bracket was complete, and are skipped.

        Raises `InconsistentLog` if the frame does not fit, and `BadBatch` for a batch of a newer
        format.
        """
        is_batch = envelope.kind == FrameKind.BATCH
        if envelope.log_gen + (is_batch and envelope.log_gen % 2) < self.content.log_gen:
            return
        if is_batch:
            self._take_batch(envelope, unit, body, place)
        elif envelope.kind == FrameKind.SEAL:
            self._take_seal(envelope)
        else:
            note = note_of(envelope, unit)
            if note is None:
                self.skip()
            elif envelope.kind == FrameKind.INST_BEGIN:
                self.settle(note.log_gen, note.head)
                self._reach(self.content.log, note.head)
                self.content.bracket = Bracket(envelope.log_gen, note.base, place.segment)
                self._may_miss_staged = False
            else:
                self._commit(envelope, note)

    def _take_batch(
        self, envelope: Envelope, unit: bytes, body: bytes | None, place: FramePosition
    ) -> None:
        identity = BatchId(envelope.op, envelope.body_hash)
        try:
            batch = None if body is None else decode_batch(body)
        except BadBatch as bad:
            if bad.fault in NEWER_BATCH:
                raise
            batch = None
        before = BatchId(envelope.op - 1, batch.prev if batch else _prev_in(unit))
        if envelope.log_gen % 2 and envelope.log_gen + 1 != self.content.log_gen:
            stretch = self._bracket(envelope.log_gen, before).stretch
            if batch is not None and self.content.log.damaged.get(batch.op) == b"":
                self._add_candidate(batch)
        else:
            self.settle(envelope.log_gen + envelope.log_gen % 2, before)
            stretch = self.content.log
        if envelope.op <= stretch.head.op:
            stretch.name(before)
            if batch is None or not stretch.repair(identity, place):
                return
        else:
            self._reach(stretch, before)
            if batch is None:
                stretch.miss(identity)
                return
            stretch.append(identity, place)
        stretch.commit_op = max(stretch.commit_op, batch.commit_op)
        self.ts_us = max(self.ts_us, batch.ts_us)

    def _add_candidate(self, batch: Batch) -> None:
        self._candidate_bytes += len(batch.data)
        if self._candidate_bytes <= STOP_STEPS_BYTES:
            self.candidates[BatchId(batch.op, batch.hash)] = batch

    def _take_seal(self, envelope: Envelope) -> None:
        head = self.content.log.head
        if envelope.body_hash != NO_HASH:
            head = BatchId(envelope.op, envelope.body_hash)
        elif envelope.op != head.op:
            return  # A standalone engine's seal has no hash. The next batch will name the op.
        self.settle(envelope.log_gen, head)
        self._reach(self.content.log, head)

    # ------------------------------------------------------------ brackets

    @property
    def last_begun(self) -> Bracket | None:
        """The last bracket whose base log is known, or None if that bracket is installed."""
        bracket = self.content.bracket
        return bracket if bracket is None or bracket.is_begun else self._earlier

    def _bracket(self, log_gen: int, base: BatchId) -> Bracket:
        """Return the bracket of a frame, creating it if its INST_BEGIN frame may be damaged."""
        content = self.content
        if content.bracket is None or content.bracket.log_gen != log_gen:
            if not self._may_miss_staged:
                raise InconsistentLog(
                    "a batch belongs to a log replacement that has no start frame"
                )
            self._earlier = self.last_begun
            content.bracket = Bracket(log_gen, base, 0, is_begun=False)
        return content.bracket

    def _commit(self, envelope: Envelope, note: BracketNote) -> None:
        if envelope.log_gen == self.content.log_gen:
            self._reach(self.content.log, note.head)
            self.content.view, self.content.start = envelope.accept_view, note.start
            return
        bracket = self._bracket(envelope.log_gen - 1, note.base)
        stretch = bracket.stretch
        if stretch.base != note.base:
            if bracket.is_begun or stretch.base.op != note.base.op + 1:
                raise InconsistentLog("the two ends of a log replacement name different bases")
            stretch.prepend_damaged(note.base)
        self._reach(stretch, note.head)
        bracket.view, bracket.start = envelope.accept_view, note.start
        if not bracket.is_begun:
            # INST_BEGIN is missing, so learn here which log this bracket was written on (S-19).
            self.settle(note.log_gen, note.base)
            if note.base.op > self.content.log.head.op:
                self._reach(self.content.log, note.base)
            bracket.is_begun = True
        elif not stretch.damaged:
            self._adopt(bracket)

    def settle(self, log_gen: int, head: BatchId) -> None:
        """Make log `log_gen` current, even if its bracket is damaged: later writes rely on it."""
        content = self.content
        if log_gen == content.log_gen:
            return
        bracket = self.last_begun
        if bracket is None or bracket.log_gen + 1 != log_gen:
            raise InconsistentLog("the log that this frame belongs to cannot be read")
        if bracket is content.bracket and head.op >= bracket.stretch.head.op:
            self._reach(bracket.stretch, head)
        self._adopt(bracket)

    def _adopt(self, bracket: Bracket) -> None:
        """Make a bracket's log current. Any batch that the old log lacked comes after its base."""
        log = self.content.log
        if not log.base.op <= bracket.stretch.base.op <= log.head.op:
            raise InconsistentLog("a log replacement starts after a batch that is not in the log")
        if bracket is self.content.bracket:
            self.may_miss_batch = self._may_miss_staged
        self.content.adopt(bracket)
        self._earlier = None

    def _reach(self, stretch: BatchRange, before: BatchId) -> None:
        """Extend a log to `before`, the next frame's predecessor. Skipped ops become damaged."""
        is_log = stretch is self.content.log
        if before != stretch.head:
            may_miss = self.may_miss_batch if is_log else self._may_miss_staged
            if not may_miss or before.op <= stretch.head.op:
                raise InconsistentLog(f"cannot determine which batch followed op {stretch.head.op}")
            stretch.miss(before)
        if is_log:
            self.may_miss_batch = False
        else:
            self._may_miss_staged = False


def _prev_in(unit: bytes) -> bytes:
    """Return a damaged batch's `prev` hash, read from the first unit of its frame."""
    try:
        return decode_header(unit[ENVELOPE_SIZE : ENVELOPE_SIZE + HEADER_SIZE]).prev
    except BadBatch as bad:
        raise InconsistentLog(
            f"cannot identify the predecessor of a damaged batch: {bad}"
        ) from None
