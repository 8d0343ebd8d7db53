"""Store the chunks of checkpoints, each under its hash.

Chunks need not be durable. One that a crash has torn no longer matches its hash, and counts as
missing.
"""

from collections.abc import Collection
from typing import Protocol
lazy from pathlib import Path

from fusee.base.checksum import hash128
from fusee.base.logging import logger
from fusee.io.disk.range_flush import flush_range
from fusee.io.host.pacer import PIECE_BYTES

LOGGER = logger("fusee")


class Chunks(Protocol):
    """A set of chunks, addressed by their BLAKE2b-128 hashes."""

    def put(self, data: bytes) -> bytes:
        """Store a chunk and return its hash."""
        ...

    def get(self, known: bytes) -> bytes | None:
        """Return a chunk, None if it is not here."""
        ...

    def keep(self, chunks: Collection[bytes]) -> None:
        """Remove all chunks except these."""
        ...


class ChunkFiles:
    """One file per chunk, in a directory that exists only while it has chunks."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def put(self, data: bytes) -> bytes:
        """Write a chunk to the disk in pieces, since the system would write many chunks at once."""
        known = hash128(data)
        self._directory.mkdir(mode=0o700, exist_ok=True)
        with (self._directory / known.hex()).open("w+b") as file:
            file.write(data)
            file.flush()
            for end in range(PIECE_BYTES, len(data) + PIECE_BYTES // 2, PIECE_BYTES):
                flush_range(file.fileno(), end - PIECE_BYTES, PIECE_BYTES)
        return known

    def get(self, known: bytes) -> bytes | None:
        """Read a chunk."""
        try:
            data = (self._directory / known.hex()).read_bytes()
        except OSError:
            return None  # Missing or unreadable; another replica may have it.
        return data if hash128(data) == known else None

    def keep(self, chunks: Collection[bytes]) -> None:
        """Remove all chunks except these."""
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
            LOGGER.diagnose(
                "checkpoint-failed",
                "cannot remove the obsolete checkpoint chunks in %s: %s",
                self._directory,
                error,
            )
