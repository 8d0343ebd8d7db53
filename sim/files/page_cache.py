"""A model of one file under a page cache: its durable content, and what a power cut may leave."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator
    from random import Random

SECTOR_BYTES: Final = 512


class Loss(NamedTuple):
    """How much of the unflushed data is lost. Writes are lost in any order."""

    writes: float
    """The share of writes, sizes and names."""
    sectors: float = 0.0
    """The share of the sectors of all other writes."""
    garbage: float = 0.0
    """The share of lost sectors that hold neither the old nor the new bytes."""


NOTHING: Final = Loss(0.0)
EVERYTHING: Final = Loss(1.0)
LOSSES: Final = (NOTHING, EVERYTHING, Loss(0.5), Loss(0.02), Loss(0.0, 0.01), Loss(0.1, 0.1, 0.5))


class _Change(NamedTuple):
    offset: int
    data: bytes | None
    """None: the file ends here."""


class CachedFile(NamedTuple):
    """A file's state. It is immutable, so any moment can be kept."""

    durable: bytes = b""
    dirty: tuple[_Change, ...] = ()
    is_named: bool = False
    """Whether its directory was flushed since it was made."""

    def written(self, offset: int, data: bytes) -> CachedFile:
        """Return it with one more write in the cache."""
        return self._replace(dirty=(*self.dirty, _Change(offset, data)))

    def truncated(self, size_bytes: int) -> CachedFile:
        """Return it with another size in the cache."""
        return self._replace(dirty=(*self.dirty, _Change(size_bytes, None)))

    def flushed(self, loss: Loss, random: Random) -> CachedFile:
        """Return it with nothing dirty: each change is on the disk, or never will be."""
        content = bytearray(self.durable)
        for offset, data in self.dirty:
            if loss.writes and random.random() < loss.writes:
                continue
            content.extend(bytes(max(0, offset + len(data or b"") - len(content))))
            if data is None:
                del content[offset:]
                continue
            for start, piece in _landed(offset, data, loss, random):
                content[start : start + len(piece)] = piece
        return self._replace(durable=bytes(content), dirty=())


def _landed(offset: int, data: bytes, loss: Loss, random: Random) -> Iterator[tuple[int, bytes]]:
    """Yield what arrives of a write. Bytes beside it stay, as SQLite asks of a disk (PSOW)."""
    if not loss.sectors:
        yield offset, data
        return
    end = offset + len(data)
    for sector in range(offset - offset % SECTOR_BYTES, end, SECTOR_BYTES):
        start = max(sector, offset)
        piece = data[start - offset : sector + SECTOR_BYTES - offset]
        if random.random() >= loss.sectors:
            yield start, piece
        elif random.random() < loss.garbage:
            yield start, random.randbytes(len(piece))
