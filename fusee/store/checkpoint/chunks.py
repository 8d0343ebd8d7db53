"""Where chunks of checkpoints lie: each under its hash, so nothing else need be remembered of it.

Nothing is flushed. A chunk that a crash has lost or torn is no longer what it is called by, and
counts as one that is not there.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from fusee.base.checksum import hash128
from fusee.base.logging import logger

if TYPE_CHECKING:
    from collections.abc import Collection
    from pathlib import Path

LOGGER = logger("fusee")


class Chunks(Protocol):
    """Some chunks, by their blake2b-128."""

    def put(self, data: bytes) -> bytes:
        """Keep a chunk; return its hash."""
        ...

    def get(self, known: bytes) -> bytes | None:
        """Return a chunk, None if it is not here."""
        ...

    def keep(self, chunks: Collection[bytes]) -> None:
        """Remove all but these."""
        ...


class ChunkFiles:
    """A file a chunk, in a directory that is there only while it holds something."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def put(self, data: bytes) -> bytes:
        """Write a chunk."""
        known = hash128(data)
        self._directory.mkdir(mode=0o700, exist_ok=True)
        (self._directory / known.hex()).write_bytes(data)
        return known

    def get(self, known: bytes) -> bytes | None:
        """Read a chunk."""
        try:
            data = (self._directory / known.hex()).read_bytes()
        except OSError:
            return None  # Not there, or not to be had: another replica may have it.
        return data if hash128(data) == known else None

    def keep(self, chunks: Collection[bytes]) -> None:
        """Remove all but these."""
        names = {known.hex() for known in chunks}
        try:
            if not self._directory.exists():
                return
            for path in self._directory.iterdir():
                if path.name not in names:
                    path.unlink()
            if not names:
                self._directory.rmdir()
        except OSError as error:
            LOGGER.warning("what is of no use in %s stays for now: %s", self._directory, error)
