"""Which batch each op of a member's log is, and where it lies, as frames come and go.

Batches of one log may lie anywhere: a bracket replaces the end of the log in force, a batch
whose place was damaged lies further behind. So each op has a place of its own here, packed
into eight bytes; hashes are kept of damaged batches only, for the others prove themselves.
"""

from __future__ import annotations

from array import array

import msgspec

from fusee.base.limits import BLOCK_SIZE
from fusee.log.superblock import BatchId, LogBase

_SIZE_BITS = 12
_OFFSET_BITS = 20
_NOWHERE = 0


class FramePlace(msgspec.Struct, frozen=True, gc=False):
    """Where a frame lies."""

    segment: int
    offset: int
    size_bytes: int


def _pack(place: FramePlace) -> int:
    offset = place.segment << _OFFSET_BITS | place.offset // BLOCK_SIZE
    return offset << _SIZE_BITS | place.size_bytes // BLOCK_SIZE


def _unpack(packed: int) -> FramePlace:
    offset, blocks = packed >> _SIZE_BITS, packed & (1 << _SIZE_BITS) - 1
    segment, block = offset >> _OFFSET_BITS, offset & (1 << _OFFSET_BITS) - 1
    return FramePlace(segment, block * BLOCK_SIZE, blocks * BLOCK_SIZE)


class Stretch:
    """Consecutive batches behind `base`."""

    __slots__ = ("_places", "base", "commit_op", "covered", "damaged", "head")

    def __init__(self, base: BatchId) -> None:
        self.base = base
        self.head = base
        self.commit_op = 0
        """Up to here its own batches say that it is decided; others are of another log (S-17)."""
        self.damaged: dict[int, bytes] = {}
        """Op -> hash of batches whose body cannot be read; empty where nothing tells it yet."""
        self.covered = BatchId()
        """The last batch that cannot be read and is not missed."""
        self._places = array("Q")

    def append(self, batch: BatchId, place: FramePlace) -> None:
        """Take the next batch."""
        assert batch.op == self.head.op + 1, "ops are dense"
        self._places.append(_pack(place))
        self.head = batch

    def miss(self, batch: BatchId) -> None:
        """Go up to a batch of which no more is known than which one it is."""
        assert batch.op > self.head.op, "ops are dense"
        for op in range(self.head.op + 1, batch.op + 1):
            self._places.append(_NOWHERE)
            self.damaged[op] = b""
        self.damaged[batch.op] = batch.hash
        self.head = batch

    def miss_first(self, base: BatchId) -> None:
        """Let the stretch begin one batch earlier; the one it began behind is missing."""
        assert base.op == self.base.op - 1
        self._places.insert(0, _NOWHERE)
        self.damaged[self.base.op] = self.base.hash
        self.base = base

    def mend(self, batch: BatchId, place: FramePlace) -> bool:
        """Let a damaged batch lie elsewhere; return whether it was this very one."""
        if self.damaged.get(batch.op) not in (batch.hash, b""):
            return False
        del self.damaged[batch.op]
        self._places[batch.op - self.base.op - 1] = _pack(place)
        return True

    def lose(self, batch: BatchId) -> None:
        """A batch that lay where it was written cannot be read any more."""
        self.damaged[batch.op] = batch.hash
        self._places[batch.op - self.base.op - 1] = _NOWHERE

    def name(self, batch: BatchId) -> None:
        """Learn which batch it was that is damaged at an op."""
        if self.damaged.get(batch.op) == b"":
            self.damaged[batch.op] = batch.hash

    def replace_after(self, other: Stretch) -> None:
        """Put another stretch behind the batch that it begins behind."""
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
        """Miss nothing that is damaged up to an op: a checkpoint holds it."""
        for covered in sorted(damaged for damaged in self.damaged if damaged <= op)[-1:]:
            self.covered = BatchId(covered, self.damaged[covered])
        self.damaged = {damaged: known for damaged, known in self.damaged.items() if damaged > op}

    def let_go(self, base: BatchId) -> None:
        """Begin behind a later batch."""
        del self._places[: base.op - self.base.op]
        self.base = base
        self.cover(base.op)

    def place_of(self, op: int) -> FramePlace | None:
        """Return where a batch lies; None where it is damaged, or not in this stretch."""
        index = op - self.base.op - 1
        packed = self._places[index] if 0 <= index < len(self._places) else _NOWHERE
        return _unpack(packed) if packed else None


class Bracket:
    """A log that is being laid down beside the one in force."""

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
        """Of its batches; one more once it is in force."""
        self.stretch = Stretch(base)
        self.is_begun = is_begun
        """Whether INST_BEGIN was read."""
        self.segment = segment
        """Where it lies; 0 where that is not known."""
        self.view = 0
        """The view whose log it is; 0 until INST_COMMIT says so."""
        self.start = BatchId()
        self.starts: list[LogBase] = []
        self.begins_at: LogBase | None = None
        """Where the log would begin if this were all of it."""


class LogContent:
    """The log in force and the bracket that may replace it."""

    __slots__ = ("bracket", "log", "log_gen", "start", "starts", "view")

    def __init__(self, base: LogBase) -> None:
        self.log = Stretch(BatchId(base.op, base.hash))
        self.log_gen = base.log_gen
        self.view = 0
        """The view of the bracket in force; 0 if there is none, or its end was not read."""
        self.start = BatchId()
        self.starts: list[LogBase] = []
        """Later segments with which the log in force may begin, in order."""
        self.bracket: Bracket | None = None

    def enter(self, base: LogBase) -> None:
        """A segment begins with a frame of the log that `base` names.

        Reading from there on gives the same log as reading all of it, unless a bracket replaces
        what lies before (I-7).
        """
        bracket = self.bracket
        if base.log_gen == self.log_gen:
            self.starts.append(base)
        elif bracket is not None and base.log_gen == bracket.log_gen + 1:
            bracket.starts.append(base)

    def let_go(self, op: int, segment_max: int) -> LogBase | None:
        """Begin at the last segment that nothing up to `op` lies behind; None if it is the same.

        Not later than at `segment_max`.
        """
        found = [base for base in self.starts if base.op <= op and base.segment <= segment_max]
        if not found:
            return None
        del self.starts[: len(found)]
        self.log.let_go(BatchId(found[-1].op, found[-1].hash))
        return found[-1]

    def begin_at_bracket(self) -> LogBase:
        """Let the bracket be all there is: a checkpoint holds what came before (C-6)."""
        bracket = self.bracket
        assert bracket is not None
        assert bracket.begins_at is not None
        self.log, self.starts = bracket.stretch, bracket.starts
        self.log_gen = bracket.log_gen + 1
        self.view, self.start = bracket.view, bracket.start
        self.bracket = None
        return bracket.begins_at

    def adopt(self, bracket: Bracket) -> None:
        """Let a bracket's log take the place of the old one (I-1), and bring its view (I-3)."""
        # A seal of the old log may begin a segment behind the bracket's first one.
        before = [base for base in self.starts if base.segment <= bracket.segment]
        shared = [base for base in before if base.op <= bracket.stretch.base.op]
        self.starts = shared + bracket.starts
        self.log.replace_after(bracket.stretch)
        self.log_gen = bracket.log_gen + 1
        self.view, self.start = bracket.view, bracket.start
        if bracket is self.bracket:
            self.bracket = None
