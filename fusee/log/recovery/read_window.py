"""Read a segment sequentially in large pieces, continuing past unreadable blocks.

An unreadable block is returned as zeros, which fail every tag check. The scan then treats it as
damage and searches on after it. An error that does not come from the disk, such as a missing
permission or a lack of descriptors, is raised instead.
"""

import errno
from typing import Final, Protocol

from fusee.base.limits import BLOCK_SIZE, MIB
lazy from fusee.log.segment import SegmentHeader

READ_BYTES: Final = 1 * MIB
_NOT_OF_THE_DISK: Final = frozenset(
    (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EACCES, errno.EPERM)
)


class ReadFunction(Protocol):
    """The one call of a device that a scan needs."""

    def __call__(self, file: str, offset: int, size: int) -> bytes:
        """Read whole blocks, or fewer bytes at the end of the file.

        Raises OSError if unreadable.
        """
        ...


class ReadWindow:
    """A buffered piece of one segment, which moves as the scan requests other blocks."""

    def __init__(
        self, read: ReadFunction, header: SegmentHeader, piece_bytes: int | None = None
    ) -> None:
        self.header = header
        self.file = header.file
        self.file_key = header.file_key
        self.size_bytes = header.size_bytes
        self._read = read
        self.piece_bytes = piece_bytes or header.piece_bytes(READ_BYTES)
        self._start = 0
        self._view = memoryview(b"")

    def get(self, offset: int, size: int) -> memoryview:
        """Return `size` bytes at `offset`, both whole blocks within the segment."""
        start = offset - self._start
        if start < 0 or start + size > len(self._view):
            self._load(offset, max(size, self.piece_bytes))
            start = 0
        return self._view[start : start + size]

    def _load(self, offset: int, size: int) -> None:
        assert offset % BLOCK_SIZE == 0
        size = min(size, self.size_bytes - offset)
        assert size > 0
        data = read_blocks(self._read, self.file, offset, size)
        self._start = offset
        self._view = memoryview(data)


def raise_unless_disk_error(error: OSError) -> None:
    """Re-raise a read error that comes from permissions or resource limits, not from the disk."""
    if error.errno in _NOT_OF_THE_DISK:
        raise error


def read_blocks(read: ReadFunction, file: str, offset: int, size: int) -> bytes:
    """Read whole blocks, with zeros for those that are unreadable or past the end of the file.

    Raises OSError where the file cannot be opened now; see `raise_unless_disk_error`.
    """
    try:
        return read(file, offset, size).ljust(size, b"\0")
    except OSError as error:
        raise_unless_disk_error(error)
        if size <= BLOCK_SIZE:
            return bytes(BLOCK_SIZE)
    pieces: list[bytes] = []
    for start in range(offset, offset + size, BLOCK_SIZE):
        try:
            pieces.append(read(file, start, BLOCK_SIZE).ljust(BLOCK_SIZE, b"\0"))
        except OSError as error:
            raise_unless_disk_error(error)
            pieces.append(bytes(BLOCK_SIZE))
    return b"".join(pieces)
