"""The contents of a simulated disk, which survive every process and every power loss.

    disk = Disk()
    device = SimDevice(disk)          # one process's access to it; see device.py
    other = disk.clone()              # an independent copy, for a trial recovery

A file is a sequence of 512-byte units, and only whole units change. A unit holds bytes, or is
unreadable until it is written again. Damage is injected here, unit by unit, and never by the
device's ordinary calls. A unit's earlier content is kept, so that the damage can be undone.

A crash by itself damages nothing: some units of an interrupted write land, and the others keep
their old content (`land_part`).
"""

from collections.abc import Container, Iterable
from enum import StrEnum
from typing import Final
lazy from random import Random

from fusee.base.limits import BLOCK_SIZE, UNIT_SIZE

UNFINISHED: Final = ".new"
"""The suffix of the temporary file that a crash inside `create` leaves. Listings hide it."""
FREE_BYTES: Final = 1 << 40


class Damage(StrEnum):
    """Why a unit does not hold what was last written to it."""

    GARBAGE = "garbage"
    UNREADABLE = "unreadable"
    BIT_ROT = "bit-rot"
    LOST = "lost"
    """The write was reported but not done, so the unit has older content."""
    MISDIRECTED = "misdirected"
    """Another write landed here."""


class File:
    """The units of one file. Its number stays the same across renames and in clones."""

    __slots__ = ("damaged", "image", "number", "settled", "unreadable")

    def __init__(self, number: int, image: bytearray) -> None:
        self.number = number
        self.image = image
        self.unreadable: set[int] = set()
        self.damaged: dict[int, tuple[Damage, bytes]] = {}
        """Unit -> how it was damaged, and what it held."""
        self.settled: dict[int, Damage] = {}
        """Permanent damage, which `heal` does not undo."""

    def held(self, offset: int, size: int) -> bytes:
        """Return the stored bytes of a range, even if they are unreadable."""
        return bytes(self.image[offset : offset + size])

    def unit(self, unit: int) -> bytes:
        """Return the stored bytes of one unit, even if it is unreadable."""
        return bytes(self.image[unit * UNIT_SIZE : (unit + 1) * UNIT_SIZE])

    def put(self, offset: int, data: bytes) -> None:
        """Write whole units, which clears their damage."""
        self.image[offset : offset + len(data)] = data
        if self.damaged or self.settled:
            for unit in units_of(offset, len(data)):
                self.damaged.pop(unit, None)
                self.settled.pop(unit, None)
                self.unreadable.discard(unit)

    def can_read(self, offset: int, size: int) -> bool:
        """Whether every unit of the range can be read."""
        unreadable = self.unreadable
        return not unreadable or unreadable.isdisjoint(units_of(offset, size))

    def has_damage(self, offset: int, size: int) -> bool:
        """Whether a unit of the range does not hold what was last written to it."""
        return any(unit in self.damaged or unit in self.settled for unit in units_of(offset, size))

    def clone(self) -> File:
        """Return an independent copy."""
        other = File(self.number, bytearray(self.image))
        other.unreadable = set(self.unreadable)
        other.damaged = dict(self.damaged)
        other.settled = dict(self.settled)
        return other


def units_of(offset: int, size: int) -> range:
    """Return the numbers of the units of a range of bytes."""
    return range(offset // UNIT_SIZE, (offset + size + UNIT_SIZE - 1) // UNIT_SIZE)


class Disk:
    """All files of one directory, by name."""

    def __init__(self) -> None:
        self.names: dict[str, File] = {}
        self.free_bytes = FREE_BYTES
        self._next_number = 1

    def add(self, name: str, image: bytearray) -> File:
        """Add a file, replacing one of the same name."""
        file = File(self._next_number, image)
        self._next_number += 1
        self.names[name] = file
        return file

    def clone(self) -> Disk:
        """Return an independent copy."""
        other = Disk()
        other.set_back(self)
        return other

    def set_back(self, earlier: Disk) -> None:
        """Take over the contents of another disk, as when a volume snapshot is restored."""
        self.names = {name: file.clone() for name, file in earlier.names.items()}
        self.free_bytes = earlier.free_bytes
        self._next_number = max(self._next_number, earlier._next_number)

    def wipe(self) -> None:
        """Delete all files."""
        self.names.clear()

    # ------------------------------------------------------------ damage

    def _damage(self, name: str, unit: int, how: Damage) -> File:
        file = self.names[name]
        before = file.damaged.get(unit)
        file.damaged[unit] = (how, file.unit(unit) if before is None else before[1])
        return file

    def make_unreadable(self, name: str, unit: int) -> None:
        """Make reads of a unit fail until it is written again."""
        self._damage(name, unit, Damage.UNREADABLE).unreadable.add(unit)

    def flip_bit(self, name: str, offset: int, bit: int) -> None:
        """Flip one bit of a byte."""
        self._damage(name, offset // UNIT_SIZE, Damage.BIT_ROT).image[offset] ^= 1 << bit

    def garble(self, name: str, unit: int, random: Random) -> None:
        """Fill a unit with random bytes."""
        garbage = random.randbytes(UNIT_SIZE)
        file = self._damage(name, unit, Damage.GARBAGE)
        file.image[unit * UNIT_SIZE : (unit + 1) * UNIT_SIZE] = garbage

    def lose(self, name: str, unit: int, older: bytes) -> None:
        """Give a unit the content that it had before its last write."""
        file = self._damage(name, unit, Damage.LOST)
        file.image[unit * UNIT_SIZE : (unit + 1) * UNIT_SIZE] = older

    def misdirect(self, name: str, offset: int, data: bytes) -> None:
        """Write units at a wrong offset. Data beyond the end of the file is dropped."""
        size = min(len(data), len(self.names[name].image) - offset)
        for index, unit in enumerate(units_of(offset, size)):
            file = self._damage(name, unit, Damage.MISDIRECTED)
            content = data[index * UNIT_SIZE : (index + 1) * UNIT_SIZE]
            file.image[unit * UNIT_SIZE : (unit + 1) * UNIT_SIZE] = content

    def cut_short(self, name: str, size: int) -> None:
        """Truncate a file."""
        del self.names[name].image[size:]

    def damaged(self) -> Iterable[tuple[str, int, Damage]]:
        """Return every damaged unit: file, unit, how."""
        for name, file in self.names.items():
            for unit, how in file.settled.items():
                yield name, unit, how
            for unit, (how, _) in file.damaged.items():
                yield name, unit, how

    def has_damage(self) -> bool:
        """Whether any unit does not hold what was last written to it."""
        return any(file.damaged or file.settled for file in self.names.values())

    def heal(self, only: Container[tuple[int, int]] | None = None) -> int:
        """Undo the damage that is not permanent, and return the number of restored units.

        `only` restricts this to the given (file number, unit) pairs.
        """
        count = 0
        for file in self.names.values():
            for unit, (_, held) in list(file.damaged.items()):
                if only is None or (file.number, unit) in only:
                    count += 1
                    file.image[unit * UNIT_SIZE : (unit + 1) * UNIT_SIZE] = held
                    del file.damaged[unit]
                    file.unreadable.discard(unit)
        return count

    def settle(self, *names: str) -> None:
        """Make the current damage permanent, in the named files or in all.

        Unreadable units are excluded, because they may become readable again later.
        """
        for file in [self.names[name] for name in names or self.names]:
            for unit, (how, _) in list(file.damaged.items()):
                if unit not in file.unreadable:
                    del file.damaged[unit]
                    file.settled[unit] = how


# ---------------------------------------------------------------- interrupted writes


class Landing(StrEnum):
    """How much of an interrupted write reached the disk."""

    NOTHING = "nothing"
    ALL = "all"
    PREFIX = "prefix"
    SUBSET = "subset"


def land_part(
    disk: Disk, name: str, offset: int, data: bytes, random: Random, garbage: float = 0.0
) -> Landing:
    """Apply a random part of an interrupted write, and return which kind of part it was.

    With probability `garbage`, one unit in the write's range then holds garbage or is unreadable,
    as if the write head had been over it.
    """
    landing = _LANDINGS[int(random.random() * len(_LANDINGS))]
    file = disk.names[name]
    units = len(data) // UNIT_SIZE
    if landing is Landing.ALL:
        file.put(offset, data)
    elif landing is Landing.PREFIX:
        file.put(offset, data[: int(random.random() * (units + 1)) * UNIT_SIZE])
    elif landing is Landing.SUBSET:
        share = random.random()
        for start in range(0, len(data), UNIT_SIZE):
            if random.random() < share:
                file.put(offset + start, data[start : start + UNIT_SIZE])
    if garbage and random.random() < garbage:
        unit = offset // UNIT_SIZE + int(random.random() * min(units, _HEAD_UNITS))
        if random.random() < 0.5:
            disk.garble(name, unit, random)
        else:
            disk.make_unreadable(name, unit)
    return landing


_LANDINGS: Final = tuple(Landing)
_HEAD_UNITS: Final = 4 * BLOCK_SIZE // UNIT_SIZE
"""Garbage goes into the first units of a write, where it decides how recovery classifies it."""
