"""Segment files: their names, their header, and the initial content of a new file.

A segment is filled once with tagged empty units before it gets its name (S-6). A first write into a
hole would cost a file system journal commit, and an untagged unit would look like a damaged one.
When its batches are no longer needed, the file becomes a *spare*. A spare becomes the next segment
through a new header and a rename, without a refill. Its old frames remain, and their tags show that
they are stale.

Each use of a file as a segment is a *life*. Two header fields make stale frames provable.
`file_key`, which every tag is checked with, stays the same in all lives of the file. `first_seq` is
above every local_seq of an earlier life, and at or below every one of this life.

The header is stored twice, in one unit of each of the first two blocks, so that a single torn or
unreadable block cannot destroy the key.

Format: docs/internals/log.md.
"""

from collections.abc import Callable, Iterator
from enum import StrEnum
from struct import Struct
from typing import Final

import msgspec

from fusee.base.checksum import HASH_SIZE, hash128
from fusee.base.limits import (
    BLOCK_SIZE,
    KIB,
    LOG_KEPT_BYTES,
    MIB,
    SEGMENT_SIZE,
    SEGMENT_SIZE_FIRST,
)
from fusee.log.tags import tag_base, tag_units

type Fill = Callable[["SegmentHeader"], Iterator[bytes | memoryview]]
"""Yields the content of a new segment file."""

SEGMENT_FORMAT: Final = 1
HEADER_COPIES: Final = 2
DATA_START: Final = HEADER_COPIES * BLOCK_SIZE
"""Offset of the first frame in every segment."""
SEGMENT_BYTES_MIN: Final = 32 * KIB

_MAGIC: Final = b"FsSg"
_HEADER: Final = Struct("<4sHHIIQQQQ16s16s")
_HEADER_SIZE: Final = _HEADER.size
_NUMBER_DIGITS: Final = 12
_SEGMENT: Final = "segment-"
_SPARE: Final = "spare-"
_CHUNK_BYTES: Final = 1 * MIB
_FIRST_PIECE_BYTES: Final = MIB // 4
_GROWING_BYTES: Final = 16 * MIB, 32 * MIB
"""The sizes of the segments after the first. Each holds the largest frame."""

assert _HEADER_SIZE + HASH_SIZE <= 512, "a header must land whole or not at all"


class SegmentFault(StrEnum):
    """Why bytes are not a valid segment header."""

    SHORT = "shorter than a segment header"
    NOT_A_SEGMENT = "no segment magic"
    DAMAGED = "header does not match its hash"
    OTHER_FORMAT = "segment format not read by this build"
    UNKNOWN_FLAGS = "unknown segment flags"
    BAD_SIZE = "impossible segment size"


class BadSegment(ValueError):
    """The bytes are not a valid segment header. `fault` gives the reason."""

    def __init__(self, fault: SegmentFault) -> None:
        super().__init__(str(fault))
        self.fault = fault


class SegmentSizes(msgspec.Struct, frozen=True, gc=False):
    """Sizes of new segments. The first is small so that a small log is a small file."""

    first_bytes: int = SEGMENT_SIZE_FIRST
    next_bytes: int = SEGMENT_SIZE
    kept_bytes: int = LOG_KEPT_BYTES
    """How much log a standalone engine keeps after the run store has it, to rebuild a lost store.
    """

    def of(self, number: int) -> int:
        """Return the size of a new segment `number`.

        The sizes grow in steps, because a segment is filled while the log crosses the one before.
        """
        if 1 < number <= 1 + len(_GROWING_BYTES):
            return min(_GROWING_BYTES[number - 2], self.next_bytes)
        return self.largest(number)

    def largest(self, number: int) -> int:
        """Return the largest size that any release gives segment `number`."""
        return self.first_bytes if number == 1 else self.next_bytes


class SegmentHeader(msgspec.Struct, frozen=True, gc=False):
    """The identity of a segment file. `life` counts its uses as a segment, from 1."""

    number: int
    file_key: int
    size_bytes: int
    life: int
    first_seq: int
    group_id: bytes
    incarnation: bytes

    @property
    def file(self) -> str:
        """The name of the file."""
        return segment_name(self.number)

    def piece_bytes(self, usual_bytes: int) -> int:
        """Return how much of the file to fill or scan at once.

        A process that opens a small log has just started, and pays a page fault for each page of a
        buffer. So the first segment has smaller pieces.
        """
        is_small = self.number == 1 and self.size_bytes <= SEGMENT_SIZE_FIRST
        return min(usual_bytes, _FIRST_PIECE_BYTES) if is_small else usual_bytes


def segment_name(number: int) -> str:
    """Return the file name of segment `number`, which counts from 1."""
    return f"{_SEGMENT}{number:0{_NUMBER_DIGITS}d}"


def spare_name(number: int) -> str:
    """Return the name that segment `number` has as a spare, while it waits for reuse."""
    return f"{_SPARE}{number:0{_NUMBER_DIGITS}d}"


def damaged_name(number: int) -> str:
    """Return the name under which segment `number` is kept for operators after a rebuild."""
    return f"damaged-{number:0{_NUMBER_DIGITS}d}"


def _number_of(name: str, prefix: str) -> int | None:
    digits = name.removeprefix(prefix)
    if digits == name or len(digits) != _NUMBER_DIGITS or not digits.isascii():
        return None
    return int(digits) if digits.isdigit() else None


def segment_number(name: str) -> int | None:
    """Return the number in a segment's file name, None for other files."""
    return _number_of(name, _SEGMENT)


def spare_number(name: str) -> int | None:
    """Return the number in a spare's file name, None for other files."""
    return _number_of(name, _SPARE)


def make_header(
    *, number: int, size_bytes: int, first_seq: int, group_id: bytes, incarnation: bytes
) -> SegmentHeader:
    """Return the header for a new file.

    Its key is derived from the IDs, `number` and `first_seq`.
    """
    seed = number.to_bytes(8, "little") + first_seq.to_bytes(8, "little")
    key = int.from_bytes(hash128(b"segment", group_id, incarnation, seed)[:8], "little")
    return SegmentHeader(number, key, size_bytes, 1, first_seq, group_id, incarnation)


def next_life(header: SegmentHeader, *, number: int, first_seq: int) -> SegmentHeader:
    """Return the header that turns a spare into segment `number`. The file keeps its key."""
    assert first_seq >= header.first_seq
    return msgspec.structs.replace(header, number=number, life=header.life + 1, first_seq=first_seq)


def encode_header(header: SegmentHeader) -> bytes:
    """Return both copies of the header: the first `DATA_START` bytes of the file."""
    assert len(header.group_id) == len(header.incarnation) == 16
    body = _HEADER.pack(
        _MAGIC,
        SEGMENT_FORMAT,
        0,
        header.life,
        0,
        header.number,
        header.file_key,
        header.size_bytes,
        header.first_seq,
        header.group_id,
        header.incarnation,
    )
    return (body + hash128(body)).ljust(BLOCK_SIZE, b"\0") * HEADER_COPIES


def decode_header(block: bytes | memoryview) -> SegmentHeader:
    """Read one copy of a header. Raises `BadSegment`."""
    if len(block) < _HEADER_SIZE + HASH_SIZE:
        raise BadSegment(SegmentFault.SHORT)
    body = bytes(block[:_HEADER_SIZE])
    magic, version, flags, life, flags2, number, key, size_bytes, first_seq, group, incarnation = (
        _HEADER.unpack(body)
    )
    if magic != _MAGIC:
        raise BadSegment(SegmentFault.NOT_A_SEGMENT)
    if hash128(body) != block[_HEADER_SIZE : _HEADER_SIZE + HASH_SIZE]:
        raise BadSegment(SegmentFault.DAMAGED)
    if version != SEGMENT_FORMAT:
        raise BadSegment(SegmentFault.OTHER_FORMAT)
    if flags or flags2:
        raise BadSegment(SegmentFault.UNKNOWN_FLAGS)
    if size_bytes % BLOCK_SIZE or not SEGMENT_BYTES_MIN <= size_bytes <= SEGMENT_SIZE:
        raise BadSegment(SegmentFault.BAD_SIZE)
    return SegmentHeader(number, key, size_bytes, life, first_seq, group, incarnation)


def choose_header(blocks: list[bytes | None]) -> SegmentHeader:
    """Return the newest header among the copies; None stands for an unreadable block.

    Raises `BadSegment` with the first copy's fault if no copy is valid. Valid copies differ only if
    a crash interrupted the reuse of a spare, and then either one is correct.
    """
    found: list[SegmentHeader] = []
    faults: list[BadSegment] = []
    for block in blocks:
        try:
            found.append(decode_header(block or b""))
        except BadSegment as fault:
            faults.append(fault)
    if not found:
        raise faults[0]
    return max(found, key=lambda header: header.life)


def fill(header: SegmentHeader) -> Iterator[memoryview]:
    """Yield the content of a new segment file."""
    chunk_bytes = header.piece_bytes(_CHUNK_BYTES)
    for start in range(0, header.size_bytes, chunk_bytes):
        yield empty_piece(header, start, chunk_bytes)


def empty_piece(header: SegmentHeader, start: int, bytes_max: int) -> memoryview:
    """Return a part of a new segment file, which has the header and then tagged empty units.

    The tags carry the local_seq just below the file's first, so every frame ever written
    here is newer than the unit it overwrites.
    """
    base = tag_base(header.first_seq - 1, header.file_key)
    chunk = bytearray(min(bytes_max, header.size_bytes - start))
    tag_units(chunk, start, base)
    if start == 0:
        chunk[:DATA_START] = encode_header(header)
    return memoryview(chunk)
