"""Page-aligned memory, which O_DIRECT requires and `bytes` does not provide.

The regions are anonymous private maps. With a shared map, a forked child could overwrite a frame
that the parent is about to write.
"""

import mmap
import sys
from collections import deque

from fusee.base.limits import BLOCK_SIZE, FRAME_BYTES_MAX

assert mmap.PAGESIZE % BLOCK_SIZE == 0, "the page size must be a multiple of the block size"


def aligned_memory(size_bytes: int) -> mmap.mmap:
    """Return zeroed memory that starts at a page boundary."""
    if sys.platform == "win32":
        return mmap.mmap(-1, size_bytes)
    return mmap.mmap(-1, size_bytes, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)


class FrameMemory:
    """Two regions used alternately, so that one frame can be built while another is written.

    A region grows to the largest frame requested. The old region is not closed explicitly: it stays
    alive for as long as a view refers to it.
    """

    __slots__ = ("_regions", "_turn")

    def __init__(self, size_bytes: int = 64 * BLOCK_SIZE) -> None:
        self._regions = [aligned_memory(size_bytes), aligned_memory(size_bytes)]
        self._turn = 0

    def next(self, size_bytes: int, /) -> memoryview:
        """Return a view of `size_bytes` bytes of the other region. Its content is undefined."""
        assert size_bytes > 0, size_bytes
        assert size_bytes % BLOCK_SIZE == 0, size_bytes
        turn = self._turn = 1 - self._turn
        region = self._regions[turn]
        if len(region) < size_bytes:
            region = self._regions[turn] = aligned_memory(_grown(size_bytes))
        return memoryview(region)[:size_bytes]


class Staging:
    """A pool of aligned regions, each borrowed for one read or write.

    The log and the thread that preallocates segments may do I/O at the same time. A free list gives
    each its own region without a lock.
    """

    __slots__ = ("_free",)

    def __init__(self) -> None:
        # One region for the log and one for a background thread. Any further one is dropped.
        self._free: deque[mmap.mmap] = deque(maxlen=2)

    def borrow(self, size_bytes: int) -> mmap.mmap:
        """Return a region of at least `size_bytes`."""
        try:
            region = self._free.pop()
        except IndexError:
            return aligned_memory(_grown(size_bytes))
        return region if len(region) >= size_bytes else aligned_memory(_grown(size_bytes))

    def give_back(self, region: mmap.mmap) -> None:
        """Put a region back into the pool, unless it is larger than the largest frame."""
        if len(region) <= FRAME_BYTES_MAX:
            self._free.append(region)

    def clear(self) -> None:
        """Drop the regions that are not borrowed."""
        self._free.clear()


def _grown(size_bytes: int) -> int:
    # Round up to a power of two, so that slowly growing frames do not need a new map each time.
    return max(mmap.PAGESIZE, 1 << (size_bytes - 1).bit_length())
