"""An in-memory map from each op of a replica's log to the position of its frame.

The batches of a log are not contiguous on disk: a bracket replaces the end of the log, and a
repaired batch is written after the head. So each op has its own position, packed into eight bytes.
Hashes are kept only for damaged batches, because the others can be read from disk.
"""

from array import array

import msgspec

from fusee.base.limits import BLOCK_SIZE
from fusee.log.superblock import BatchId, LogBase

_SIZE_BITS = 12
_OFFSET_BITS = 20
_NOWHERE = 0


class FramePosition(msgspec.Struct, frozen=True, gc=False):
    """The position and size of a frame on disk."""

    segment: int
    offset: int
    size_bytes: int


def _pack(place: FramePosition) -> int:
    offset = place.segment << _OFFSET_BITS | place.offset // BLOCK_SIZE
    return offset << _SIZE_BITS | place.size_bytes // BLOCK_SIZE


def _unpack(packed: int) -> FramePosition:
    offset, blocks = packed >> _SIZE_BITS, packed & (1 << _SIZE_BITS) - 1
    segment, block = offset >> _OFFSET_BITS, offset & (1 << _OFFSET_BITS) - 1
    return FramePosition(segment, block * BLOCK_SIZE, blocks * BLOCK_SIZE)


class BatchRange:
    """The positions of a range of consecutive batches, from after `base` up to `head`."""

    __slots__ = ("_places", "base", "commit_op", "covered", "damaged", "head")

    def __init__(self, base: BatchId) -> None:
        self.base = base
        self.head = base
        self.commit_op = 0
        """The highest commit position in this range's own batches.

        Other logs do not count (S-17).
        """
        self.damaged: dict[int, bytes] = {}
        """The hashes of unreadable batches, by op. A hash is empty while it is unknown."""
        self.covered = BatchId()
        """The last unreadable batch that needs no repair, because a checkpoint covers it."""
        self._places = array("Q")

    def append(self, batch: BatchId, place: FramePosition) -> None:
        """Append the next batch, whose frame is at `place`."""
        assert batch.op == self.head.op + 1, "ops are dense"
        self._places.append(_pack(place))
        self.head = batch

    def miss(self, batch: BatchId) -> None:
        """Extend the range up to `batch`, marking it and all skipped ops as damaged."""
        assert batch.op > self.head.op, "ops are dense"
        for op in range(self.head.op + 1, batch.op + 1):
            self._places.append(_NOWHERE)
            self.damaged[op] = b""
        self.damaged[batch.op] = batch.hash
        self.head = batch

    def prepend_damaged(self, base: BatchId) -> None:
        """Move the base back by one batch, and mark the old base as damaged."""
        assert base.op == self.base.op - 1
        self._places.insert(0, _NOWHERE)
        self.damaged[self.base.op] = self.base.hash
        self.base = base

    def repair(self, batch: BatchId, place: FramePosition) -> bool:
        """Record a new copy of a damaged batch. Return False if no such batch is damaged."""
        if self.damaged.get(batch.op) not in (batch.hash, b""):
            return False
        del self.damaged[batch.op]
        self._places[batch.op - self.base.op - 1] = _pack(place)
        return True

    def lose(self, batch: BatchId) -> None:
        """Mark a batch as damaged, because it can no longer be read."""
        self.damaged[batch.op] = batch.hash
        self._places[batch.op - self.base.op - 1] = _NOWHERE

    def name(self, batch: BatchId) -> None:
        """Record the hash of a damaged batch, if it was unknown."""
        if self.damaged.get(batch.op) == b"":
            self.damaged[batch.op] = batch.hash

    def replace_after(self, other: BatchRange) -> None:
        """Replace the batches after `other.base` with those of `other`."""
        op = other.base.op
        assert self.base.op <= op <= self.head.op, "a log that does not follow this one"
        self.name(other.base)
        del self._places[op - self.base.op :]
        self._places += other._places
        kept = {damaged: known for damaged, known in self.damaged.items() if damaged <= op}
        self.damaged = kept | other.damaged
        self.commit_op = max(self.commit_op, other.commit_op)
        self.head = other.head

    def cover(self, op: int) -> None:
        """Forget the damaged batches up to `op`, because a checkpoint covers them."""
        for covered in sorted(damaged for damaged in self.damaged if damaged <= op)[-1:]:
            self.covered = BatchId(covered, self.damaged[covered])
        self.damaged = {damaged: known for damaged, known in self.damaged.items() if damaged > op}

    def trim(self, base: BatchId) -> None:
        """Drop the batches up to `base`, which becomes the new base."""
        del self._places[: base.op - self.base.op]
        self.base = base
        self.cover(base.op)

    def place_of(self, op: int) -> FramePosition | None:
        """Return the position of a batch, or None if it is damaged or outside this range."""
        index = op - self.base.op - 1
        packed = self._places[index] if 0 <= index < len(self._places) else _NOWHERE
        return _unpack(packed) if packed else None


class Bracket:
    """A replacement log that is being written and is not current yet."""

    __slots__ = (
        "begins_at",
        "is_begun",
        "log_gen",
        "segment",
        "start",
        "starts",
        "stretch",
        "view",
    )

    def __init__(self, log_gen: int, base: BatchId, segment: int, *, is_begun: bool = True) -> None:
        self.log_gen = log_gen
        """The `log_gen` of its batches. The installed log gets this number plus one."""
        self.stretch = BatchRange(base)
        self.is_begun = is_begun
        """Whether INST_BEGIN was read."""
        self.segment = segment
        """The segment in which the bracket starts, or 0 if that is unknown."""
        self.view = 0
        """The view whose log this is, or 0 until INST_COMMIT names it."""
        self.start = BatchId()
        self.starts: list[LogBase] = []
        self.begins_at: LogBase | None = None
        """The base that the log gets if this bracket replaces all of it."""


class LogContent:
    """The current log, and the open bracket that may replace its end."""

    __slots__ = ("bracket", "log", "log_gen", "start", "starts", "view")

    def __init__(self, base: LogBase) -> None:
        self.log = BatchRange(BatchId(base.op, base.hash))
        self.log_gen = base.log_gen
        self.view = 0
        """The view of the last installed bracket. 0 if there is none, or its end was not read."""
        self.start = BatchId()
        self.starts: list[LogBase] = []
        """The later segments at which the current log could start after a trim, in order."""
        self.bracket: Bracket | None = None

    def enter(self, base: LogBase) -> None:
        """Record `base`, the beginning of a segment, as a possible start of the log that it names.

        Reading from there gives the same log as reading from the real start, unless a bracket later
        replaces batches before it (I-7).
        """
        bracket = self.bracket
        if base.log_gen == self.log_gen:
            self.starts.append(base)
        elif bracket is not None and base.log_gen == bracket.log_gen + 1:
            bracket.starts.append(base)

    def trim(self, op: int, segment_max: int) -> LogBase | None:
        """Trim the log to the last possible start at or below `op` and `segment_max`.

        Return the new base, or None if the log cannot be trimmed.
        """
        found = [base for base in self.starts if base.op <= op and base.segment <= segment_max]
        if not found:
            return None
        del self.starts[: len(found)]
        self.log.trim(BatchId(found[-1].op, found[-1].hash))
        return found[-1]

    def begin_at_bracket(self) -> LogBase:
        """Make the bracket the whole log. A checkpoint covers everything before it (C-6)."""
        bracket = self.bracket
        assert bracket is not None
        assert bracket.begins_at is not None
        self.log, self.starts = bracket.stretch, bracket.starts
        self.log_gen = bracket.log_gen + 1
        self.view, self.start = bracket.view, bracket.start
        self.bracket = None
        return bracket.begins_at

    def adopt(self, bracket: Bracket) -> None:
        """Install a bracket: replace the end of the log (I-1) and take over its view (I-3)."""
        # A seal of the old log may start a segment after the bracket's first segment. Drop those.
        before = [base for base in self.starts if base.segment <= bracket.segment]
        shared = [base for base in before if base.op <= bracket.stretch.base.op]
        self.starts = shared + bracket.starts
        self.log.replace_after(bracket.stretch)
        self.log_gen = bracket.log_gen + 1
        self.view, self.start = bracket.view, bracket.start
        if bracket is self.bracket:
            self.bracket = None
