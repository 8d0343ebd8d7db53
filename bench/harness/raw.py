"""Measure the baseline: the cost of one durable 4 KiB write without Fusee.

Written with the bare system call and nothing of the engine: `pwritev` on a file opened with
O_DIRECT, with RWF_DSYNC, into blocks that were written before (a first write into an
allocated hole costs half as much again, and the log never does it). Where the file system
refuses O_DIRECT, buffered `pwrite` and `fdatasync`; the report says which.
"""

from __future__ import annotations

import itertools
import mmap
import os
from pathlib import Path
from time import perf_counter_ns
from types import TracebackType
from typing import Self

BLOCK_BYTES = 4096
BLOCKS = 1024
"""4 MiB, written round and round, as the log writes through a segment."""

_DIRECT: int = getattr(os, "O_DIRECT", 0)
_DSYNC: int = getattr(os, "RWF_DSYNC", 0)


class RawWrites:
    """Times durable writes to one file."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / "raw-writes"
        self._path.write_bytes(os.urandom(BLOCKS * BLOCK_BYTES))
        self._block = mmap.mmap(-1, BLOCK_BYTES)  # Aligned to a page, as O_DIRECT wants it.
        self._block[:] = os.urandom(BLOCK_BYTES)
        self._numbers = itertools.count()  # Threads that write at once get different blocks.
        self._fd = os.open(self._path, os.O_RDWR)
        os.fsync(self._fd)
        self.method = "buffered + fdatasync"
        if _DIRECT:
            self._try_direct()

    def _try_direct(self) -> None:
        try:
            fd = os.open(self._path, os.O_RDWR | _DIRECT | (0 if _DSYNC else os.O_DSYNC))
        except OSError:
            return
        try:
            os.pwritev(fd, (self._block,), 0, _DSYNC)
        except OSError:
            os.close(fd)
            return
        os.close(self._fd)
        self._fd = fd
        self.method = "O_DIRECT + RWF_DSYNC" if _DSYNC else "O_DIRECT + O_DSYNC"

    @property
    def is_direct(self) -> bool:
        return self.method.startswith("O_DIRECT")

    def write(self, count: int) -> list[int]:
        """Write so many blocks, one after the other; return what each took in ns."""
        took: list[int] = []
        fd, parts, is_direct = self._fd, (self._block,), self.is_direct
        for number in itertools.islice(self._numbers, count):
            offset = number % BLOCKS * BLOCK_BYTES
            begun = perf_counter_ns()
            if is_direct:
                os.pwritev(fd, parts, offset, _DSYNC)
            else:
                os.pwrite(fd, self._block, offset)
                os.fdatasync(fd)
            took.append(perf_counter_ns() - begun)
        return took

    def close(self) -> None:
        os.close(self._fd)
        self._path.unlink()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()
