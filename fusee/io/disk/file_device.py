"""The files of one directory on a real disk: `fusee.log.device.Device` over system calls.

- A write returns when the bytes are durable (`fusee.io.disk.write_methods`).
- A read bypasses the page cache. After a failed flush the cache holds data that never reached the
  disk, and ext4, XFS and btrfs all mark such pages clean (S-8).
- A file is created atomically (`fusee.io.disk.durable_files`).

After the first failed write, the device refuses all further writes. The disk's content is then
unknown, so a retry could report success although data is missing. Two failures are exempt, because
they change no existing file: running out of descriptors while opening a file, and running out of
space while creating one. Files are opened before they are needed.

The device holds a descriptor of the directory, not its path, so that files still go to the right
place if the directory is renamed under a running engine.
"""

import errno
import os
import stat
from collections.abc import Iterable
from contextlib import suppress
from mmap import mmap
from weakref import WeakSet
lazy from pathlib import Path

from fusee.base.errors import ForkedEngine
from fusee.base.limits import BLOCK_SIZE
from fusee.io.disk.aligned_memory import FrameMemory, Staging
from fusee.io.disk.durable_files import (
    UNFINISHED,
    abandon_file,
    begin_file,
    drop_cache,
    fill_file,
    rename_file,
)
from fusee.io.disk.mounts import free_bytes
from fusee.io.disk.write_methods import Method, open_flags, put_of
from fusee.io.host import fork
from fusee.log.device import NoSpace, NotBegun
from fusee.log.superblock import FILE as SUPERBLOCK

_O_DIRECT: int = getattr(os, "O_DIRECT", 0)
_READ_BYTES_MAX = 1 << 20
_FILES_OPEN_MAX = 16
"""For reading and for writing each. A log with hundreds of segments must not exhaust
descriptors."""
# The errors of a file system that does not support O_DIRECT.
_REFUSALS = (errno.EINVAL, errno.EOPNOTSUPP)
_TEMPORARY = (errno.EMFILE, errno.ENFILE, errno.ENOMEM)
_FULL = (errno.ENOSPC, errno.EDQUOT)


class FileDevice:
    """The files of one directory, written durably with one write method.

    `create`, and one read at a time, may run in other threads during a write to a different file.
    """

    def __init__(self, directory: Path, method: Method, flush_ns: int) -> None:
        self.directory = directory
        self.method = method
        self._flush_ns = flush_ns
        self._put = put_of(method)
        self._is_direct = method is Method.DIRECT
        self._dir_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        self.buffer = FrameMemory().next
        """Return aligned scratch memory of the given size, valid until the next call."""
        self._staging = Staging()
        self._write_fds: dict[str, int] = {}
        # file -> (descriptor, whether it bypasses the page cache)
        self._read_fds: dict[str, tuple[int, bool]] = {}
        self._retired_fds: list[int] = []
        self._failure: BaseException | None = None
        self._is_closed = False
        _open_devices.add(self)

    @property
    def flush_ns(self) -> int:
        """Calibrated time of one 4 KiB durable write in nanoseconds."""
        return self._flush_ns

    @property
    def failure(self) -> BaseException | None:
        """The error that disabled writing, or None."""
        return self._failure

    @property
    def is_buffered(self) -> bool:
        """Whether writes use the page cache, which is unreliable after a failed flush."""
        return not self._is_direct

    def write(self, file: str, offset: int, data: bytes | memoryview) -> None:
        """Write durably. Raises OSError, after which all further writes fail too."""
        assert not (offset | len(data)) & (BLOCK_SIZE - 1), (offset, len(data))
        try:
            fd = self._write_fds[file]
        except KeyError:
            fd = self._open_to_write(file)
        try:
            if not self._is_direct or (type(data) is memoryview and type(data.obj) is mmap):
                self._put(fd, data, offset)
            else:
                self._put_copied(fd, data, offset)
        except BaseException as error:
            # An interrupt counts as a failure too: it may have come between write and flush.
            self._fail(error)
            if isinstance(error, OSError):
                raise self._named(error, f"write of {len(data)} bytes at {offset}", file) from error
            raise

    def read(self, file: str, offset: int, size: int) -> bytes:
        """Read from the disk, not from the cache; fewer bytes only at the end of the file."""
        assert not (offset | size) & (BLOCK_SIZE - 1), (offset, size)
        fd, is_direct = self._read_fds.get(file) or self._open_to_read(file)
        region = self._staging.borrow(min(size, _READ_BYTES_MAX))
        try:
            return self._read_through(region, fd, is_direct, offset, size)
        except OSError as error:
            if not is_direct or error.errno not in _REFUSALS:
                raise self._named(error, f"read of {size} bytes at {offset}", file) from error
        finally:
            self._staging.give_back(region)
        # Stacked file systems may accept O_DIRECT at open and then refuse the read.
        self._forget_reader(file)
        self._read_fds[file] = (self._open(file, os.O_RDONLY), False)
        return self.read(file, offset, size)

    def read_aside(self, file: str, offset: int, size: int) -> bytes:
        """Like `read`, on any thread. It shares no descriptor that another call could close."""
        try:
            return self._read_once(file, _O_DIRECT, offset, size)
        except OSError as error:
            if error.errno not in _REFUSALS:
                raise
        return self._read_once(file, 0, offset, size)

    def reopen(self, file: str) -> None:
        """Let later reads use the file that has this name now, which may have been replaced."""
        before = self._read_fds.get(file)
        if before is not None:
            fd, is_direct = before
            try:
                opened = self._open(file, os.O_RDONLY | (_O_DIRECT if is_direct else 0))
            except OSError as error:
                raise self._named(error, "opening it to read", file) from error
            self._read_fds[file] = opened, is_direct
            os.close(fd)

    def release_buffers(self) -> None:
        """Free the memory that reads have left for reuse. A later read allocates what it needs."""
        self._staging.clear()

    def open_to_write(self, file: str) -> None:
        """Open a file ahead of its first write, while a failure is harmless. Raises OSError."""
        if file not in self._write_fds:
            self._open_to_write(file)

    def size(self, file: str) -> int:
        """Return a file's size, or -1 if it is missing or was replaced while open for writing."""
        try:
            found = os.stat(file, dir_fd=self._checked_dir_fd())
        except FileNotFoundError:
            return -1
        fd = self._write_fds.get(file)
        written = found if fd is None else os.fstat(fd)
        # Check both: some file systems do not count links, and some renumber inodes.
        is_other = written.st_nlink == 0 and written.st_ino != found.st_ino
        return -1 if is_other else found.st_size

    def files(self) -> list[str]:
        """Return the names of all finished files, sorted."""
        return [name for name in self._names() if not name.endswith(UNFINISHED)]

    def create(self, file: str, chunks: Iterable[bytes | memoryview]) -> None:
        """Create a file atomically and durably."""
        self._check_writable(file)
        dir_fd = self._checked_dir_fd()
        fd, writer = self._begin(dir_fd, file)
        is_filled = False
        try:
            fill_file(dir_fd, fd, file, chunks)
            is_filled = True
            rename_file(dir_fd, file + UNFINISHED, file)
        except OSError as error:
            os.close(writer)
            if is_filled or error.errno not in _FULL:
                self._fail(error)
                raise self._named(error, "creating the file", file) from error
            raise self._no_space(error, file) from error
        except BaseException as error:
            os.close(writer)
            self._fail(error)
            raise
        self._forget(file)
        self._keep_writer(file, writer)

    def rename(self, old: str, new: str) -> None:
        """Rename durably, replacing `new`."""
        self._check_writable(old)
        try:
            rename_file(self._checked_dir_fd(), old, new)
        except OSError as error:
            self._fail(error)
            raise self._named(error, f"renaming it to {new!r}", old) from error
        writer = self._write_fds.pop(old, None)
        self._forget_reader(old)
        self._forget(new)
        if writer is not None:
            self._keep_writer(new, writer)

    def remove_unfinished(self) -> list[str]:
        """Remove files whose `create` was cut off by a crash. Requires the directory's lock."""
        names = [name for name in self._names() if name.endswith(UNFINISHED)]
        for name in names:
            os.unlink(name, dir_fd=self._dir_fd)
        return names

    def free_bytes(self) -> int:
        """Return the free space of the file system for an ordinary user, in bytes."""
        return free_bytes(self._checked_dir_fd())

    def disable_in_child(self) -> None:
        """Disable writing in a forked child, because the parent still writes the log."""
        self._fail(ForkedEngine("the directory belongs to the parent of this process"))

    def close(self) -> None:
        """Release descriptors. Idempotent."""
        if self._is_closed:
            return
        self._is_closed = True
        for file in [*self._write_fds, *self._read_fds]:
            self._forget(file)
        while self._retired_fds:
            os.close(self._retired_fds.pop())
        os.close(self._dir_fd)

    # ------------------------------------------------------------ descriptors

    def _open(self, file: str, flags: int) -> int:
        assert "/" not in file, file
        return os.open(file, flags, dir_fd=self._checked_dir_fd())

    def _open_to_write(self, file: str) -> int:
        self._check_writable(file)
        try:
            fd = self._open(file, open_flags(self.method))
        except OSError as error:
            raise self._not_opened(error, f"opening it for {self.method.label}", file) from error
        self._keep_writer(file, fd)
        return fd

    def _begin(self, dir_fd: int, file: str) -> tuple[int, int]:
        """Open a new file twice: once to fill it, and once for later durable writes."""
        try:
            fd = begin_file(dir_fd, file)
        except OSError as error:
            if error.errno in _FULL:
                raise self._no_space(error, file) from error
            raise self._not_opened(error, "creating the file", file) from error
        try:
            return fd, self._open(file + UNFINISHED, open_flags(self.method))
        except OSError as error:
            abandon_file(dir_fd, fd, file)
            raise self._not_opened(error, f"opening it for {self.method.label}", file) from error

    def _keep_writer(self, file: str, fd: int) -> None:
        # Close the oldest: only the superblock and the two newest files are still written.
        written = [name for name in list(self._write_fds) if name != SUPERBLOCK]
        if len(written) >= _FILES_OPEN_MAX:
            os.close(self._write_fds.pop(written[0]))
        self._write_fds[file] = fd
        # Another thread may have closed the device, or failed, while this file was created.
        if self._is_closed:
            self._forget(file)
        elif self._failure is not None:
            self._retire_writers()

    def _open_to_read(self, file: str) -> tuple[int, bool]:
        try:
            reader = (self._open(file, os.O_RDONLY | _O_DIRECT), bool(_O_DIRECT))
        except OSError as error:
            if error.errno not in _REFUSALS:
                raise self._named(error, "opening it to read", file) from error
            reader = (self._open(file, os.O_RDONLY), False)
        # Keep the superblock open: it is read back after each write, and that must not fail.
        segments = [name for name in self._read_fds if name != SUPERBLOCK]
        if len(segments) >= _FILES_OPEN_MAX:
            self._forget_reader(segments[0])
        self._read_fds[file] = reader
        return reader

    def _forget(self, file: str) -> None:
        fd = self._write_fds.pop(file, None)
        if fd is not None:
            os.close(fd)
        self._forget_reader(file)

    def _forget_reader(self, file: str) -> None:
        reader = self._read_fds.pop(file, None)
        if reader is not None:
            os.close(reader[0])

    def _checked_dir_fd(self) -> int:
        # The number of a closed descriptor may already have been reused, say for a socket.
        if self._is_closed:
            raise OSError(errno.EBADF, "the device is closed", str(self.directory))
        return self._dir_fd

    def _names(self) -> list[str]:
        names: list[str] = []
        dir_fd = self._checked_dir_fd()
        for name in os.listdir(dir_fd):
            # A file that vanishes between the listing and the stat is not one of ours.
            with suppress(FileNotFoundError):
                if stat.S_ISREG(os.stat(name, dir_fd=dir_fd, follow_symlinks=False).st_mode):
                    names.append(name)
        return sorted(names)

    # ------------------------------------------------------------ data

    def _put_copied(self, fd: int, data: bytes | memoryview, offset: int) -> None:
        size = len(data)
        region = self._staging.borrow(size)
        try:
            region[:size] = data
            with memoryview(region) as whole, whole[:size] as part:
                self._put(fd, part, offset)
        finally:
            self._staging.give_back(region)

    def _read_once(self, file: str, direct_flag: int, offset: int, size: int) -> bytes:
        region = self._staging.borrow(min(size, _READ_BYTES_MAX))
        fd = self._open(file, os.O_RDONLY | direct_flag)
        try:
            return self._read_through(region, fd, bool(direct_flag), offset, size)
        finally:
            os.close(fd)
            self._staging.give_back(region)

    def _read_through(
        self, region: mmap, fd: int, is_direct: bool, offset: int, size: int
    ) -> bytes:
        if not is_direct:
            drop_cache(fd, offset, size)
        parts: list[bytes] = []
        done = 0
        with memoryview(region) as whole:
            while done < size:
                wanted = min(len(region), size - done)
                with whole[:wanted] as part:
                    count = os.preadv(fd, (part,), offset + done)
                parts.append(region[:count])
                done += count
                if count == 0 or count % BLOCK_SIZE:
                    # This is the end of the file. A read from an unaligned offset would fail.
                    break
        return parts[0] if len(parts) == 1 else b"".join(parts)

    # ------------------------------------------------------------ failure

    def _fail(self, error: BaseException) -> None:
        if self._failure is None:
            self._failure = error
        self._retire_writers()

    def _retire_writers(self) -> None:
        # Emptying the table sends every later write through `_check_writable`, so that the
        # hot path needs no test of its own. The descriptors stay open until close: another
        # thread may be inside a call with one.
        while self._write_fds:
            self._retired_fds.append(self._write_fds.popitem()[1])

    def _not_opened(self, error: OSError, what: str, file: str) -> OSError:
        """Return the error for a file that could not be opened, before anything was written.

        A lack of descriptors or memory is temporary. Any other error disables writing.
        """
        named = self._named(error, what, file)
        if error.errno in _TEMPORARY:
            return NotBegun(*named.args, named.filename)
        self._fail(error)
        return named

    def _no_space(self, error: OSError, file: str) -> NoSpace:
        named = self._named(error, "creating the file", file)
        return NoSpace(*named.args, named.filename)

    def _check_writable(self, file: str) -> None:
        self._checked_dir_fd()
        if self._failure is not None:
            raise OSError(
                errno.EIO,
                f"writing is disabled after an earlier failure ({self._failure}); restart the"
                " process",
                f"{self.directory}/{file}",
            ) from self._failure

    def _named(self, error: OSError, what: str, file: str) -> OSError:
        text = f"{what} failed: {error.strerror}"
        return OSError(error.errno or errno.EIO, text, f"{self.directory}/{file}")


_open_devices: WeakSet[FileDevice] = WeakSet()


def _disable_in_child() -> None:
    for device in list(_open_devices):
        device.disable_in_child()


fork.call_in_child(_disable_in_child)
