"""Damage of any extent to the segments of a replica's log. The superblock stays intact.

The levels that have real log bytes share these kinds; each level decides whose disk is damaged.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.limits import BLOCK_SIZE, UNIT_SIZE
from fusee.io.wal.files import read_superblock
from fusee.log.batch import HEADER_SIZE
from fusee.log.frame import ENVELOPE_SIZE, BadFrame, decode_envelope
from fusee.log.segment import DATA_START, segment_number
from fusee.testing.world.device import SimDevice
from fusee.testing.world.disk import units_of

if TYPE_CHECKING:
    from random import Random

    from fusee.testing.world.disk import Disk

KINDS: Final = (
    "batch-header",
    "frame-header",
    "blocks",
    "tail",
    "segment-header",
    "truncated",
    "missing",
    "all-missing",
)
_WEIGHTS: Final = (3, 2, 8, 1, 2, 2, 3, 0.3)
LOG_DAMAGE_MARKS: Final = tuple(f"log-damage:{kind}" for kind in KINDS)


def damage_log(disk: Disk, random: Random) -> str | None:
    """Damage a log at one of its frames. Return the kind, or None if the log has no frames."""
    frames = _frames(disk)
    if not frames:
        return None
    (kind,) = random.choices(KINDS, _WEIGHTS)
    near_end = max(0, len(frames) - 1 - int(random.expovariate(0.2)))
    is_near_end = kind == "tail" or random.random() < 0.4
    name, offset = frames[near_end] if is_near_end else random.choice(frames)
    match kind:
        case "batch-header":
            byte = ENVELOPE_SIZE + random.randrange(HEADER_SIZE)
            disk.flip_bit(name, offset + byte, random.randrange(8))
        case "frame-header":
            disk.flip_bit(name, offset + random.randrange(ENVELOPE_SIZE), random.randrange(8))
        case "blocks":
            damage_blocks(disk, name, offset, random.choice((2, 2, 3, 5, 12)), random)
        case "tail":
            for name, offset in frames[near_end:]:
                damage_blocks(disk, name, offset, 1, random)
        case "segment-header":
            damage_blocks(disk, name, 0, DATA_START // BLOCK_SIZE, random)
        case "truncated":
            disk.cut_short(name, size_bytes := random.randrange(offset + BLOCK_SIZE))
            file = disk.names[name]
            file.unreadable &= set(range(size_bytes // UNIT_SIZE))  # The others are gone.
        case "missing":
            del disk.names[random.choice(_segments(disk))]
        case _:
            for name in _segments(disk):
                del disk.names[name]
    return kind


def damage_blocks(disk: Disk, name: str, offset: int, count: int, random: Random) -> None:
    """Let adjacent blocks hold garbage or be unreadable, up to the end of their file."""
    size_bytes = min(count * BLOCK_SIZE, len(disk.names[name].image) - offset)
    is_unreadable = random.random() < 0.3
    for unit in units_of(offset, size_bytes // UNIT_SIZE * UNIT_SIZE):
        if is_unreadable:
            disk.make_unreadable(name, unit)
        else:
            disk.garble(name, unit, random)


def _segments(disk: Disk) -> list[str]:
    return sorted(name for name in disk.names if segment_number(name) is not None)


def _frames(disk: Disk) -> list[tuple[str, int]]:
    """Return file and offset of the frames that were written since the log's base."""
    superblock = read_superblock(SimDevice(disk))
    if superblock is None:
        return []
    found: list[tuple[str, int]] = []
    for name in _segments(disk):
        file = disk.names[name]
        for offset in range(DATA_START, len(file.image) - BLOCK_SIZE + 1, BLOCK_SIZE):
            try:
                envelope = decode_envelope(file.held(offset, ENVELOPE_SIZE))
            except BadFrame:
                continue
            if envelope.local_seq > superblock.base.local_seq:
                found.append((name, offset))
    return found
