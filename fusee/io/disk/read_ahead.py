"""Read the next part of a log in a thread while the scan checks the previous part.

Without this, half the time of opening a long log is spent waiting for reads. The prefetched data is
used only if it covers a whole request. In every other case, including an error, the caller reads
from the device itself, so prefetching never changes what a scan sees.
"""

from concurrent.futures import Future, ThreadPoolExecutor
from typing import Self

from fusee.log.recovery.read_window import READ_BYTES, ReadFunction

_SMALL_BYTES = READ_BYTES // 4
"""A smaller read is an isolated look-up, and does not move the prefetch position."""


class ReadAhead:
    """A prefetching reader for one scan. Leave its `with` block before any other read."""

    def __init__(self, read: ReadFunction) -> None:
        self._read = read
        self._pool = ThreadPoolExecutor(1, "fusee-read")
        self._file = ""
        self._start = self._end = 0
        self._pieces: list[bytes] = []
        """The bytes from `_start` to `_end`. Joining them would copy the whole log twice more."""
        self._prefetched: Future[bytes] | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown()
        # A scan is in a reference cycle, which would keep these until the next collection.
        self._file, self._pieces, self._prefetched = "", [], None

    def read(self, file: str, offset: int, size: int) -> bytes:
        """Read as the device does, and start prefetching the bytes that follow."""
        if file == self._file and self._start <= offset <= self._end:
            if offset + size > self._end:
                self._append_prefetched(offset)
            if offset + size <= self._end:
                if self._prefetched is None:
                    self._prefetch()
                return self._copy(offset, size)
        self._wait()
        data = self._read(file, offset, size)
        if size >= _SMALL_BYTES:
            self._file, self._pieces = file, [data]
            self._start, self._end = offset, offset + len(data)
            self._prefetched = None
            if len(data) == size:
                self._prefetch()
        return data

    def _copy(self, offset: int, size: int) -> bytes:
        """Return bytes that lie between `_start` and `_end`."""
        parts: list[memoryview] = []
        start = self._start
        for piece in self._pieces:
            parts.append(memoryview(piece)[max(0, offset - start) : max(0, offset + size - start)])
            start += len(piece)
        return b"".join(parts)

    def _prefetch(self) -> None:
        self._prefetched = self._pool.submit(self._read, self._file, self._end, READ_BYTES)

    def _append_prefetched(self, offset: int) -> None:
        """Add the prefetched data, if it was read, and drop the pieces before `offset`."""
        prefetched = self._prefetched
        if prefetched is not None and prefetched.exception() is None:
            while self._pieces and self._start + len(self._pieces[0]) <= offset:
                self._start += len(self._pieces.pop(0))
            self._pieces.append(prefetched.result())
            self._end += len(self._pieces[-1])
            self._prefetched = None

    def _wait(self) -> None:
        """Wait for the prefetch to end, because a device allows one reader at a time."""
        if self._prefetched is not None:
            self._prefetched.exception()
