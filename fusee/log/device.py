"""The interface between the log and a disk. `fusee.io.disk.file_device` is the real implementation.

A device is one directory of files, and tests supply devices that inject faults. Every call blocks.
`fusee.io.disk.submitter` decides which thread makes it.

After a call raises, the device must not be written again: the content of the disk is unknown after
a failed flush, so writes are never retried. The only exceptions are `NotBegun` and `NoSpace`.
"""

from collections.abc import Callable, Iterable
from typing import Protocol

FLUSH = b""
"""A chunk that makes `Device.create` flush the chunks before it."""


class NotBegun(OSError):
    """No file descriptor was available, so nothing was written. The call may be retried."""


class NoSpace(OSError):
    """There was no space for a new file. It has been removed, and existing files are unchanged."""


class Device(Protocol):
    """One directory on one disk."""

    @property
    def flush_ns(self) -> int:
        """Calibrated time of one 4 KiB durable write in nanoseconds, 0 when writes cost nothing."""
        ...

    def buffer(self, size: int, /) -> memoryview:
        """Return `size` bytes of scratch memory aligned for this device, valid until the next call.

        Its content is undefined. `size` is a multiple of 4 KiB.
        """
        ...

    def write(self, file: str, offset: int, data: bytes | memoryview) -> None:
        """Write and make durable before returning. Offset and length are multiples of 4 KiB.

        Raises OSError when the write, the flush or part of it failed.
        """
        ...

    def read(self, file: str, offset: int, size: int) -> bytes:
        """Read from the disk, bypassing a cache that may hold data from a failed flush.

        Returns fewer bytes only at the end of the file. Offset and size are multiples of 4 KiB.
        Raises OSError if the range is unreadable.
        """
        ...

    def read_aside(self, file: str, offset: int, size: int) -> bytes:
        """Like `read`, on any thread."""
        ...

    def reopen(self, file: str) -> None:
        """Let later reads use the file that has this name now. Call it where the reads are made.

        Raises OSError if that file cannot be opened, and reads then continue as before.
        """
        ...

    def size(self, file: str) -> int:
        """Return the file's size in bytes, or -1 if it does not exist.

        A file that was removed does not exist, even if it is still open for writing.
        """
        ...

    def files(self) -> list[str]:
        """Return the names of all files, sorted."""
        ...

    def create(self, file: str, chunks: Iterable[bytes | memoryview]) -> None:
        """Create a file atomically: flush its content, then give it its name, then flush the
        directory.

        Later writes to the file, even after a rename, need no resource that could run out. Raises
        `NoSpace` if the disk or a quota is full.
        """
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename durably, replacing `new`."""
        ...

    def free_bytes(self) -> int:
        """Return how many bytes of the file system are available to this process."""
        ...

    def close(self) -> None:
        """Release descriptors. Idempotent."""
        ...


class Submitter(Protocol):
    """Writes frames to a device, either inline or on a writer thread."""

    def submit(
        self,
        file: str,
        offset: int,
        data: memoryview,
        on_done: Callable[[BaseException | None], None],
    ) -> None:
        """Write durably, then call `on_done` on the owner's thread, with the error if any.

        `data` is the device's buffer. The caller must not change it until then.
        """
        ...
