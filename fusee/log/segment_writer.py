"""Track the position of the next frame, and plan the creation and reuse of segments.

Filling a segment takes tens of milliseconds, so the next one is prepared well in advance.
`plan_next` returns a plan, the driver carries it out on any thread, and `adopt` records the result.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from fusee.log.frame import SEAL_BYTES
from fusee.log.segment import (
    DATA_START,
    SegmentHeader,
    SegmentSizes,
    make_header,
    next_life,
    spare_name,
)
lazy from fusee.log.recovery.log_end import LogEnd

SPARES_MAX: Final = 8
"""The most spare files to keep. This is more segments than are written between two marks."""


class SegmentPlan(msgspec.Struct, frozen=True, gc=False):
    """A plan for creating the next segment.

    Without a `spare`, the driver creates and fills a file. A spare gets a new header and is
    renamed. With `is_refilled`, the spare has the wrong size or an unreadable header, so it is
    refilled first.
    """

    header: SegmentHeader
    spare: str = ""
    is_refilled: bool = False

    @property
    def needed_bytes(self) -> int:
        """The free space that this plan needs on the file system."""
        return self.header.size_bytes if self.is_refilled or not self.spare else 0


class SegmentWriter:
    """The write position and the spare files of a log. It makes decisions and does no I/O."""

    def __init__(
        self,
        end: LogEnd,
        header: SegmentHeader,
        *,
        prepared: SegmentHeader | None,
        spares: Mapping[str, SegmentHeader | None],
        sizes: SegmentSizes,
        boot_count: int,
        first_seq: int,
    ) -> None:
        assert header.number == end.write_segment
        assert first_seq > end.local_seq
        self.boot_count = boot_count
        self.next_seq = first_seq
        self.prev_local = end.prev_local
        self._sizes = sizes
        self.kept_bytes = sizes.kept_bytes
        self._prepared = prepared
        self._planned: SegmentPlan | None = None
        self._spares = dict(spares)
        self.fresh_from = 0
        """During a full trim, the first segment whose file has no earlier frames; otherwise 0."""
        is_here = end.place.segment == end.write_segment
        self._doubt_offset = end.write_offset if is_here and not end.is_certain else None
        self._enter(header, end.write_offset)

    def _enter(self, header: SegmentHeader, offset: int) -> None:
        self.header = header
        self.file = header.file
        self.file_key = header.file_key
        self.offset = offset
        self.size_bytes = header.size_bytes
        self.due_offset = DATA_START + (header.size_bytes - DATA_START) // 4
        """From this offset on, the next segment should be made."""
        self.is_full = False
        """Whether a frame waits for the next segment."""

    def has_room(self, size_bytes: int) -> bool:
        """Whether a frame of this size still fits into the segment."""
        return self.offset + size_bytes <= self.size_bytes

    def advance(self, envelope_hash: bytes, size_bytes: int) -> int:
        """Reserve the space at `offset` for a frame, and return the frame's local_seq."""
        assert self.offset + size_bytes <= self.size_bytes
        local_seq = self.next_seq
        self.next_seq = local_seq + 1
        self.prev_local = envelope_hash
        self.offset += size_bytes
        return local_seq

    @property
    def would_skip_uncertain_frame(self) -> bool:
        """Whether moving to the next segment would leave an uncertain frame in place.

        Recovery abandoned that frame, but it may become readable later, and a scan would then take
        it instead of its replacement. So a seal must overwrite it first (S-13).
        """
        return self.offset == self._doubt_offset and self.has_room(SEAL_BYTES)

    # ------------------------------------------------------------ segments

    @property
    def is_prepared(self) -> bool:
        """Whether the next segment is ready for use."""
        return self._prepared is not None

    @property
    def is_preparing(self) -> bool:
        """Whether the next segment is being made."""
        return self._planned is not None

    @property
    def due_share(self) -> float:
        """The share of the next segment that should be filled by now (S-24).

        It reaches 1 when this segment is three quarters full, or when a frame waits.
        """
        return 1.0 if self.is_full else 2 * (self.offset - self.due_offset) / self.size_bytes

    def roll(self) -> None:
        """Move to the next segment. The unused rest of the current one is left as it is."""
        header = self._prepared
        assert header is not None, "next segment not prepared"
        self._prepared = None
        self._enter(header, DATA_START)

    def plan_next(self, *, is_needed: bool = False) -> SegmentPlan | None:
        """Return a plan for the next segment, or None if it is not due, exists or is being made.

        It is due once the current segment is a quarter full, so a small log never needs a second
        one.
        """
        if self._prepared is not None or self._planned is not None:
            return None
        is_due = self.offset >= self.due_offset or self.header.number < self.fresh_from
        if not (is_needed or is_due):
            return None
        self._planned = self._plan()
        return self._planned

    def _plan(self) -> SegmentPlan:
        current = self.header
        number = current.number + 1
        size_bytes = self._sizes.of(number)
        fresh = make_header(
            number=number,
            size_bytes=size_bytes,
            first_seq=self.next_seq,
            group_id=current.group_id,
            incarnation=current.incarnation,
        )
        for spare, header in self._spares.items():
            if header is not None and header.size_bytes == size_bytes and not self.fresh_from:
                life = next_life(header, number=number, first_seq=self.next_seq)
                return SegmentPlan(life, spare)
        for spare in self._spares:
            return SegmentPlan(fresh, spare, is_refilled=True)
        return SegmentPlan(fresh)

    def adopt(self, preparation: SegmentPlan) -> None:
        """Record that the driver has created the planned segment."""
        assert preparation is self._planned
        self._planned = None
        self._spares.pop(preparation.spare, None)
        self._prepared = preparation.header

    def spare_for(self, number: int) -> str:
        """Return the spare name for a segment that is being trimmed.

        With `SPARES_MAX` spares already, this is the name of an existing one, whose space the
        rename frees. It is never the spare that another thread may be preparing.
        """
        taken = self._planned.spare if self._planned is not None else ""
        names = [name for name in self._spares if name != taken]
        return names[0] if len(names) >= SPARES_MAX else spare_name(number)

    def retire(self, name: str, header: SegmentHeader) -> None:
        """Record a trimmed segment as the spare `name`."""
        self._spares.pop(name, None)
        self._spares[name] = header

    def abandon(self, preparation: SegmentPlan) -> None:
        """Drop a plan that the driver did not start."""
        assert preparation is self._planned
        self._planned = None

    # ------------------------------------------------------------ a full trim (S-26)

    def avoid_old_frames(self) -> None:
        """Refill each spare before its use from now on, and plan the next segment at once."""
        is_next_taken = self.is_prepared or self.is_preparing
        self.fresh_from = self.header.number + 1 + is_next_taken

    def end_old_segment(self) -> None:
        """Send the next frame to the next segment, if that exists and this one must go."""
        # An uncertain end must be overwritten first, or a later scan could take its frame (S-13).
        may_end = self.offset not in (DATA_START, self._doubt_offset)
        if self.header.number < self.fresh_from and self.is_prepared and may_end:
            self.size_bytes = self.offset

    @property
    def spares(self) -> list[str]:
        """The names of the spare files."""
        return list(self._spares)

    def note_emptied(self, spare: str, *, is_gone: bool) -> None:
        """Record that a spare has lost its content, or its file."""
        if is_gone:
            del self._spares[spare]
        else:
            self._spares[spare] = None
