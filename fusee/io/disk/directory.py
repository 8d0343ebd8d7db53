"""Lock a directory so that only one process has it open, and find out which process that is.

The lock is a flock, which the kernel releases when the process ends, so it cannot go stale. It is
taken on the file `lock` and also on the directory itself. If a person or a cleanup job removed the
file, two processes could otherwise each lock a different file of the same name. The file's content
names the holder, for information only.

A forked child shares its parent's lock and would keep it after the parent dies. So a child closes
its descriptors at once, and may not use the engine.
"""

import errno
import os
import socket
import sys
import time
from collections.abc import Generator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

import msgspec
from msgspec import Struct

from fusee.base.errors import DirectoryLocked, DirectoryRefused, ForkedEngine
from fusee.base.logging import logger
from fusee.io.disk.file_systems import durability_warning, is_memory, refusal_reason
from fusee.io.disk.mounts import Mount, find_mount
from fusee.io.disk.write_methods import sync_file
from fusee.io.host import fork

if sys.platform != "win32":
    import fcntl

LOGGER = logger("fusee.disk")
LOCK_FILE = "lock"
SERVED_FILE = "last-served.json"
"""Tells a deploy check which build has served last; see `fusee.replay.deploy_files`."""
_HOLDER_BYTES_MAX = 4096
_DATA_FILE_PREFIXES = ("superblock", "segment-", "spare-", "runs.db")
"""Name prefixes of the files that must be accessible. An unreadable calibration is just redone."""
# The errors of a file system that does not support locks.
_NO_LOCKS = (errno.ENOLCK, errno.EOPNOTSUPP, errno.ENOSYS)
_PROC_LOCKS = Path("/proc/locks")


class LockHolder(Struct, frozen=True):
    """The process that holds a directory's lock, as recorded in the lock file."""

    pid: int
    host: str
    started: str


class Directory:
    """A directory that this process has locked. Create one with `acquire`."""

    def __init__(self, path: Path, fds: tuple[int, ...]) -> None:
        self.path = path
        self._fds = fds
        self._id = _id_of(fds)
        self._generation = fork.generation
        self.withheld_because = ""

    @classmethod
    def acquire(cls, path: Path | str, *, is_for_engine: bool = False) -> Directory:
        """Create the directory if it does not exist, and lock it.

        A command may write a copy to memory, but an engine must not acknowledge work there.
        Raises `DirectoryRefused` or `DirectoryLocked`.
        """
        path = Path(path).absolute()
        check_platform(path)
        try:
            make_directory(path)
            check_file_system(path, find_mount(path), is_for_engine=is_for_engine)
            fds = _open(path, os.O_RDWR | os.O_CREAT)
        except (OSError, ValueError) as error:
            raise _refusal(path, error) from error
        try:
            _lock(path, fds)
            _check_files(path)
            _write_holder(fds[-1])
        except BaseException as error:
            _close(fds)
            if isinstance(error, OSError):
                raise _refusal(path, error) from error
            raise
        directory = cls(path, fds)
        _held[directory._id] = directory
        return directory

    @property
    def is_held(self) -> bool:
        """Whether this object still holds the lock."""
        return bool(self._fds)

    @property
    def is_owner(self) -> bool:
        """Whether this is the process that acquired it, not a child forked later."""
        return self._generation == fork.generation

    def check_owner(self) -> None:
        """Raise ForkedEngine in a child forked after `acquire`. Costs one comparison."""
        if self._generation != fork.generation:
            raise ForkedEngine(
                f"{self.path} was opened by the parent of this process. Open a separate engine on"
                " a separate directory after os.fork() (with a pre-forking web server: in the"
                " worker's lifespan)"
            )

    def withhold_release(self, reason: str) -> None:
        """Keep the lock until the process ends, even if `release` is called.

        After a failed buffered flush, the page cache holds data that the disk does not. If this
        process opened the directory again, it could take that data for durable.
        """
        self.withheld_because = reason

    def release(self) -> None:
        """Release the lock. Idempotent, and does nothing after `withhold_release`."""
        if not self._fds or self.withheld_because:
            return
        fds, self._fds = self._fds, ()
        del _held[self._id]
        # Clear the file, so that a process that loses a later race does not report this holder.
        with suppress(OSError):
            os.ftruncate(fds[-1], 0)
        _close(fds)

    def close_in_child(self) -> None:
        """Close a forked child's descriptors of the lock. The parent keeps the lock."""
        _close(self._fds)
        self._fds = ()


@contextmanager
def locked_for_reading(path: Path) -> Generator[None]:
    """Hold a directory's lock while it is read, without changing or creating any file.

    Raises `DirectoryLocked` if it is open. A backup copy may have no lock file.
    """
    try:
        fds = _open(path, os.O_RDONLY)
    except FileNotFoundError:
        fds = (os.open(path, os.O_RDONLY),)
    try:
        _lock(path, fds)
        yield
    finally:
        _close(fds)


def check_platform(path: Path) -> None:
    """Refuse operating systems on which a directory cannot be opened."""
    if sys.platform == "win32":
        raise DirectoryRefused(
            f"{path} cannot be opened: directories are not supported on Windows; use"
            ' Engine.open(":memory:") there, or Linux (WSL) or macOS'
        )


def make_directory(path: Path) -> None:
    """Durably create a directory and its missing parents, accessible only to their owner."""
    missing: list[Path] = []
    for place in (path, *path.parents):
        if place.exists():
            break
        missing.append(place)
    for place in reversed(missing):
        place.mkdir(mode=0o700, exist_ok=True)
        sync_directory(place.parent)
    if not path.is_dir():
        raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), str(path))


def check_file_system(path: Path, mount: Mount, *, is_for_engine: bool = False) -> None:
    """Refuse a network file system, and warn of any other that may lose acknowledged work.

    For an engine, memory is an error, except below the temporary directory, where tests run.
    """
    if reason := refusal_reason(mount):
        raise DirectoryRefused(f"{path} {reason}")
    if warning := durability_warning(mount):
        is_strict = is_for_engine and is_memory(mount) and not _is_temporary(path)
        LOGGER.diagnose_or_refuse(
            "volatile-directory",
            "%s %s",
            path,
            warning,
            error=DirectoryRefused,
            is_strict=is_strict,
        )


def _is_temporary(path: Path) -> bool:
    # Not `tempfile.gettempdir`, which falls back to the working directory.
    places = {"/tmp", os.environ.get("TMPDIR") or "/tmp"}
    return any(path.resolve().is_relative_to(os.path.realpath(place)) for place in places)


def _check_files(path: Path) -> None:
    """Refuse files that this user cannot access, such as those left by a command run as root.

    Otherwise recovery would later mistake them for damaged files.
    """
    effective = os.access in os.supports_effective_ids
    for name in os.listdir(path):
        if name.startswith(_DATA_FILE_PREFIXES) and not os.access(
            path / name, os.R_OK | os.W_OK, effective_ids=effective
        ):
            error = PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path / name))
            raise _refusal(path, error)


def read_holder(lock_fd: int) -> LockHolder | None:
    """Return the holder named in the lock file, or None if the file cannot be parsed."""
    try:
        data = os.pread(lock_fd, _HOLDER_BYTES_MAX, 0)
        return msgspec.json.decode(data, type=LockHolder)
    except msgspec.DecodeError, UnicodeDecodeError, OSError:
        # The file is empty, half written or foreign. Only the lock itself matters.
        return None


# The locks of this process, by the directory's (device, inode): its path need not be unique.
_held: dict[tuple[int, int], Directory] = {}


def _close_in_child() -> None:
    for directory in _held.values():
        directory.close_in_child()
    _held.clear()


fork.call_in_child(_close_in_child)


def _open(path: Path, flags: int) -> tuple[int, ...]:
    """Return descriptors of a directory and of its lock file, in that order."""
    dir_fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        return dir_fd, os.open(path / LOCK_FILE, flags, 0o600)
    except BaseException:
        os.close(dir_fd)
        raise


def _close(fds: tuple[int, ...]) -> None:
    for fd in fds:
        os.close(fd)


def _lock(path: Path, fds: tuple[int, ...]) -> None:
    try:
        for fd in fds:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise _locked(path, fds) from None
    except OSError as error:
        if error.errno in _NO_LOCKS:
            raise DirectoryRefused(
                f"{path}: this file system has no locks ({error.strerror}), so two processes could"
                " open it at once; use a directory on a local disk"
            ) from error
        raise _refusal(path, error) from error


def _locked(path: Path, fds: tuple[int, ...]) -> DirectoryLocked:
    own = _held.get(_id_of(fds))
    if own is None:
        return _locked_elsewhere(path, read_holder(fds[-1]))
    pid, host = os.getpid(), socket.gethostname()
    if own.withheld_because:
        text = (
            f"{path} stays locked until this process (pid {pid}) ends: {own.withheld_because};"
            " restart the process"
        )
    else:
        text = (
            f"{path} is already open in this process (pid {pid}); use the engine that is open,"
            " or close it first"
        )
    return DirectoryLocked(text, pid, host)


def _locked_elsewhere(path: Path, holder: LockHolder | None) -> DirectoryLocked:
    advice = (
        "only one process can open a directory: stop the other process first, or run the web server"
        " with one worker per host. To share the directory, let one `fusee server` open it, and"
        f" give the other processes the URL fusee+unix://{path.absolute()}/server.sock instead of"
        " the path"
    )
    if holder is None:
        return DirectoryLocked(f"{path} is open in another process; {advice}")
    return DirectoryLocked(
        f"{path} is open in process {holder.pid} on {holder.host} since {holder.started}; {advice}",
        holder.pid,
        holder.host,
    )


def _write_holder(lock_fd: int) -> None:
    """Write this process into the lock file. A failure, such as a full disk, is ignored."""
    now = datetime.fromtimestamp(int(time.time()), UTC)
    holder = LockHolder(os.getpid(), socket.gethostname(), now.isoformat())
    with suppress(OSError):
        os.ftruncate(lock_fd, 0)
        os.pwrite(lock_fd, msgspec.json.encode(holder) + b"\n", 0)


def _id_of(fds: tuple[int, ...]) -> tuple[int, int]:
    return fork.identity(fds[0])


def sync_directory(path: Path) -> None:
    """Flush a directory, so that the names of its files are durable."""
    fd = os.open(path, os.O_RDONLY)
    try:
        sync_file(fd)
    finally:
        os.close(fd)


def _refusal(path: Path, error: OSError | ValueError) -> DirectoryRefused:
    if isinstance(error, ValueError):
        return DirectoryRefused(f"{str(path)!r} is not a path ({error}); name a directory")
    place = error.filename or path
    match error.errno:
        case errno.ENOTDIR | errno.EEXIST:
            text = f"{place} is not a directory; name one, or move the file away"
        case errno.EACCES | errno.EPERM:
            text = (
                f"no permission for user {os.geteuid()} at {place}; run as the directory's owner,"
                f" or give it to this user with all its files (chown -R {os.geteuid()} {path})"
            )
        case errno.EROFS:
            text = f"{place} is on a read-only file system; use another, or mount it writable"
        case errno.EMFILE | errno.ENFILE:
            text = f"{error.strerror}; raise the limit (ulimit -n), and open it again"
        case errno.ENOSPC | errno.EDQUOT:
            text = f"no space at {place}; free some, and open it again"
        case _:
            text = f"{place}: {error.strerror}; name a directory on a local disk"
    return DirectoryRefused(f"{path} cannot be opened: {text}")


def find_holder(directory: Path) -> LockHolder | None:
    """Return the process that has a directory open, or None. Raises OSError.

    Trying to take the lock would briefly keep out an engine that is starting. So this reads the
    kernel's list of locks. Without that list, it checks whether the process named in the lock file
    is alive.
    """
    named = None
    locked: list[os.stat_result] = []
    with suppress(FileNotFoundError):
        locked.append(os.stat(directory))
        fd = os.open(directory / LOCK_FILE, os.O_RDONLY)
        try:
            locked.append(os.fstat(fd))
            named = read_holder(fd)
        finally:
            os.close(fd)
    if sys.platform == "linux" and os.access(_PROC_LOCKS, os.R_OK):
        locks = _PROC_LOCKS.read_text()
        for status in locked:
            device = (os.major(status.st_dev), os.minor(status.st_dev))
            holder = holder_among(locks, device, status.st_ino, named)
            if holder is not None:
                return holder
        return None
    return named if named is not None and _is_alive(named) else None


def holder_among(
    locks: str, device: tuple[int, int], inode: int, named: LockHolder | None
) -> LockHolder | None:
    """Return the holder of the lock on a file or directory, given the text of /proc/locks.

    For some file systems (btrfs, overlayfs), /proc/locks shows another device number than stat
    does. A lock then matches if its pid is the one in the lock file.
    """
    for line in locks.splitlines():
        fields = line.split()
        # "1: FLOCK  ADVISORY  WRITE 712 fe:00:131074 0 EOF". A waiter has "->" after the "1:".
        if len(fields) < 6 or fields[1] != "FLOCK":
            continue
        major, minor, number = fields[5].split(":")
        if int(number) != inode:
            continue
        pid = int(fields[4])
        if (int(major, 16), int(minor, 16)) == device or (named is not None and named.pid == pid):
            return named if named is not None else LockHolder(pid, "this host", "")
    return None


def _is_alive(named: LockHolder) -> bool:
    if named.host != socket.gethostname():
        return True  # A process on another host cannot be checked, so assume that it is writing.
    try:
        os.kill(named.pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
