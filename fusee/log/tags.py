"""The tag in every 512-byte unit, which proves whether the unit is current, stale or damaged.

A frame is written to one disk as units of 504 content bytes and an 8-byte tag:

    39 bits local_seq | 1 bit last unit of its frame | 24 bits check

The check is computed from local_seq, the last bit, whether the unit is the first of its frame, the
unit's number in its file, and the file's key. A valid check shows that this log wrote the unit at
this position for that local_seq. A misdirected or corrupted unit fails it, except with a
probability of 1 in 2^23 (H-8). Only the writer sets tags, so user data that imitates a frame header
is never taken for one: it lacks the first-unit mark.

`local_seq` only grows, across restarts and across reuses of a file. So a valid tag below the
expected one *proves* that the newer write never reached the unit; see "Provably older" in
docs/internals/log.md. A tag holds 39 bits of it, compared by serial number arithmetic, which is
correct while one log spans fewer than 2^38 frames (at least 1 PiB).

The mix of the unit number is linear over XOR, so the tags of a block are one base and eight
constants, not eight hashes.
"""

from struct import Struct, pack
from typing import Final

from fusee.base.limits import BLOCK_SIZE, SEGMENT_SIZE, UNIT_SIZE

TAG_SIZE: Final = 8
UNIT_CONTENT: Final = UNIT_SIZE - TAG_SIZE
BLOCK_UNITS: Final = BLOCK_SIZE // UNIT_SIZE
BLOCK_CONTENT: Final = BLOCK_UNITS * UNIT_CONTENT

SEQ_MASK: Final = (1 << 39) - 1
_HALF: Final = 1 << 38
_CHECK_MASK: Final = (1 << 24) - 1
_U64: Final = (1 << 64) - 1
_MULTIPLIER: Final = 0x9E3779B97F4A7C15
_INVERSE: Final = pow(_MULTIPLIER, -1, 1 << 64)

FIRST_MARK: Final = 0xC3A5_5A
"""XORed into the check of a frame's first unit."""
LAST_MARK: Final = 1 << 24 | 0x3C5A_A5
"""XORed into the tag of a frame's last unit: the bit itself, and its part of the check."""

BLOCK: Final = Struct("<" + f"{UNIT_CONTENT}sQ" * BLOCK_UNITS)
UNIT_TAG: Final = Struct("<Q")

assert UNIT_CONTENT == 504
assert BLOCK_UNITS == 8
assert BLOCK.size == BLOCK_SIZE
assert SEGMENT_SIZE // UNIT_SIZE <= 1 << 17, "the mix of unit numbers must stay within the check"


def mix(unit: int) -> int:
    """Spread a unit number over 24 bits: injective below 2^17, and linear over XOR."""
    return unit ^ unit << 7


MIX: Final = tuple(mix(unit) for unit in range(BLOCK_UNITS))


def tag_base(local_seq: int, file_key: int) -> int:
    """Return the part of a frame's tags that does not depend on the unit."""
    seq = local_seq & SEQ_MASK
    return seq << 25 | ((seq ^ file_key) * _MULTIPLIER & _U64) >> 40


def fitting_key(tag: int, unit: int) -> int:
    """Return a file key under which `tag` is valid for a unit that is neither first nor last.

    It is not the file's own key: it fits only the tags of the same local_seq.
    """
    check = (tag ^ mix(unit)) & _CHECK_MASK
    return tag >> 25 ^ (check << 40) * _INVERSE & _U64


def tag_units(units: bytearray, offset: int, base: int) -> None:
    """Tag every unit of a buffer that will be written at `offset`, without first or last marks.

    All tags are computed at once in one big integer, 64 bits each, because the thread that fills a
    segment holds the GIL that the engine needs.
    """
    first, count = offset // UNIT_SIZE, len(units) // UNIT_SIZE
    numbers = int.from_bytes(pack(f"<{count}Q", *range(first, first + count)), "little")
    bases = int.from_bytes(UNIT_TAG.pack(base) * count, "little")
    tags = (bases ^ mix(numbers)).to_bytes(count * TAG_SIZE, "little")
    places = slice(UNIT_CONTENT // TAG_SIZE, None, UNIT_SIZE // TAG_SIZE)
    memoryview(units).cast("Q")[places] = memoryview(tags).cast("Q")


def is_older(seq: int, than: int) -> bool:
    """Return whether a tag's 39-bit `seq` precedes the local_seq `than`."""
    return seq != than & SEQ_MASK and (than - seq) & SEQ_MASK < _HALF


class UnitTag:
    """A decoded tag.

    `is_valid` tells whether its check fits the unit and file that it came from.
    """

    __slots__ = ("is_first", "is_last", "is_valid", "seq")

    def __init__(self, tag: int, unit: int, file_key: int) -> None:
        self.seq = tag >> 25
        self.is_last = bool(tag >> 24 & 1)
        expected = tag_base(self.seq, file_key) ^ mix(unit)
        if self.is_last:
            expected ^= LAST_MARK
        difference = tag ^ expected
        self.is_first = difference == FIRST_MARK
        # A discarded block reads as zeros, and must not pass for an old unit by chance.
        self.is_valid = tag != 0 and difference in (0, FIRST_MARK)
