"""The head of an archive, and the points that it allows restoring to. This module does no I/O."""

from typing import NamedTuple

import msgspec

from fusee.archive.errors import ArchiveError
from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.durations import instant
from fusee.base.format_levels import FormatLevel
lazy from fusee.log.batch import Batch


class Position(msgspec.Struct, frozen=True):
    """A committed batch, and its group time. Op 0 is the state before the first batch."""

    op: int
    hash: bytes
    ts_us: int

    @staticmethod
    def of(batch: Batch) -> Position:
        """Return the position of a batch."""
        return Position(batch.op, batch.hash, batch.ts_us)

    def __str__(self) -> str:
        if self.op and not self.ts_us:  # Only changes of the members have been committed.
            return f"op {self.op} (no runs yet)"
        time = instant(self.ts_us).isoformat(timespec="microseconds").replace("+00:00", "Z")
        return f"op {self.op} ({time})" if self.op else "op 0 (empty)"


class Base(msgspec.Struct, frozen=True):
    """An export of the run store, which includes every batch up to `at`."""

    name: str
    at: Position
    begun_us: int
    chunk_count: int
    size_bytes: int
    content: bytes
    """The sum of the digests of the store's rows, as in `StoreState`."""
    segment: int = 1
    """No segment with a lower number holds a batch after `at`."""
    gap_after: Position | None = None
    """Where the archived log ends before this base, if the batches in between are missing."""


class Span(NamedTuple):
    """A base, and the last batch that the segments after it reach without a gap."""

    base: Base
    end: Position


class Head(msgspec.Struct, frozen=True):
    """The contents of one group's archive. The stored head may lag behind the segments (AR-10)."""

    group_id: bytes
    shard_count: int
    format_level: int
    """A restore must be able to read this level (K-4)."""
    bases: tuple[Base, ...]
    """Oldest first, and never empty."""
    end: Position
    """The last archived batch."""
    segment: int
    """The number of the last segment, or 0 if there is none."""
    created_us: int = 0
    """When the first base of this archive was begun."""
    verified_us: int = 0
    """When `fusee backup verify` last succeeded."""
    corrections: ClockCorrections = NO_CORRECTIONS
    """The corrections of group time. The head has each before the archive has later batches."""

    def real(self, position: Position) -> Position:
        """Return a position with its real time, for display (TM-4)."""
        return msgspec.structs.replace(position, ts_us=self.corrections.real_us(position.ts_us))

    def in_real_time(self) -> Head:
        """Return this head with real times, for display."""
        replace, real_us = msgspec.structs.replace, self.corrections.real_us
        bases = tuple(
            replace(
                base,
                at=self.real(base.at),
                begun_us=real_us(base.begun_us),
                gap_after=base.gap_after and self.real(base.gap_after),
            )
            for base in self.bases
        )
        return replace(self, bases=bases, end=self.real(self.end), corrections=NO_CORRECTIONS)

    @property
    def may_lag(self) -> bool:
        """Whether every release that accepts this head also looks for later segments (K-4)."""
        return self.format_level >= FormatLevel.LAGGING_HEAD

    def with_log(self, segment: int, end: Position) -> Head:
        """Return the head with the segments up to this one, unless it has them already."""
        end = end if end.op > self.end.op else self.end
        return msgspec.structs.replace(self, segment=max(segment, self.segment), end=end)

    def spans(self) -> list[Span]:
        """Return the span of each base, oldest first."""
        spans: list[Span] = []
        end = self.end
        for base in reversed(self.bases):
            spans.append(Span(base, end))
            end = base.gap_after or end
        return spans[::-1]

    def ranges(self) -> list[Span]:
        """Return the restorable ranges: the spans of the first base and of those after a gap."""
        first, *later = self.spans()
        return [first, *(span for span in later if span.base.gap_after is not None)]

    def with_base(self, base: Base) -> Head:
        """Return the head with a newer base. A base beyond the end leaves a gap (AR-5)."""
        if base.at.op <= self.end.op:
            return msgspec.structs.replace(self, bases=(*self.bases, base))
        base = msgspec.structs.replace(base, segment=self.segment + 1, gap_after=self.end)
        return msgspec.structs.replace(self, bases=(*self.bases, base), end=base.at)

    def without_expired(self, oldest_us: int) -> Head:
        """Return the head without the bases that no point from `oldest_us` on needs (AR-6)."""
        # A base may include batches that were committed after it was begun.
        old = [n for n, b in enumerate(self.bases) if max(b.begun_us, b.at.ts_us) <= oldest_us]
        return msgspec.structs.replace(self, bases=self.bases[max(old, default=0) :])


class RestorePoint(msgspec.Struct, frozen=True):
    """Where a restore stops: at an op, at a time, or by default at the end of the archive."""

    op: int | None = None
    ts_us: int | None = None

    def includes(self, position: Position | Batch) -> bool:
        """Return whether a batch was committed at or before this point."""
        if self.op is not None:
            return position.op <= self.op
        return self.ts_us is None or position.ts_us <= self.ts_us

    def is_after(self, position: Position) -> bool:
        """Return whether a batch that follows `position` could be included."""
        if self.op is not None:
            return position.op < self.op
        return self.includes(position)


def choose_span(head: Head, point: RestorePoint, base_op: int | None = None) -> Span:
    """Return the span from which to restore: that of the newest base that the point includes.

    `base_op` selects an older base instead. Raises `ArchiveError` unless the archive has every
    batch up to the point. A time after the archive's end stands for that end.
    """
    spans = [span for span in head.spans() if point.includes(span.base.at)]
    if base_op is not None:
        spans = [span for span in spans if span.base.at.op == base_op]
        if not spans:
            ops = ", ".join(str(base.at.op) for base in head.bases)
            raise ArchiveError(f"no base at op {base_op} precedes that point; the bases are: {ops}")
    if spans:
        end = spans[-1].end
        if not point.is_after(end) or (end == head.end and point.op is None):
            return spans[-1]
    ranges = "; ".join(
        f"from {span.base.at} to {span.end}" for span in head.in_real_time().ranges()
    )
    raise ArchiveError(f"the backup does not cover that point. It can be restored {ranges}")
