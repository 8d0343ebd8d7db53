"""Read a directory without locking, repairing or changing it.

Because no lock is taken, an engine may open the directory during the read. It first increments the
boot count in the superblock, which is how the reader notices. To read the runs, see
`fusee.offline.runs`.
"""

import errno
import os
import sys
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
lazy from pathlib import Path

from fusee.base.errors import DirectoryRefused, EngineError
from fusee.io.disk.directory import check_platform, find_holder, locked_for_reading
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb
lazy from fusee.log.superblock import Superblock

ATTEMPTS_MAX = 5


class NoFuseeDirectory(DirectoryRefused):
    """The path is not a Fusee directory."""


class DirectoryChanged(EngineError):
    """An engine opened the directory during the read. Ask that engine instead."""


def check_directory(path: Path) -> None:
    """Raise `NoFuseeDirectory`, or `DirectoryRefused` if the directory cannot be read."""
    check_platform(path)
    try:
        names = os.listdir(path)
    except FileNotFoundError:
        raise NoFuseeDirectory(
            f"{path} does not exist; name the engine's directory (--dir or FUSEE_DIR)"
        ) from None
    except OSError as error:
        raise _refusal(path, error) from error
    if sb.FILE not in names:
        raise NoFuseeDirectory(
            f"{path} is not a Fusee directory: there is no {sb.FILE}; name the engine's directory"
            " (--dir or FUSEE_DIR)"
        )
    try:
        os.close(os.open(path / sb.FILE, os.O_RDONLY))
    except OSError as error:
        raise _refusal(path, error) from error


def read_directory[T](path: Path, read: Callable[[FileDevice, Sequence[bytes | None]], T]) -> T:
    """Call a function with a directory's device and superblock copies, and return its result.

    If a running engine's writes make the function fail, it is called again. Raises
    `NoFuseeDirectory`, `DirectoryRefused` and the function's errors. Raises `DirectoryChanged` if
    an engine opened the directory meanwhile, which invalidates everything that was read.
    """
    device = _device_of(path)
    problem, attempts = "", 0
    try:
        while True:
            attempts += 1
            copies = _copies(path, device)
            try:
                found = read(device, copies)
            except (EngineError, OSError) as error:
                _check_unopened(path, device, copies)
                # Retry: a running engine may have been writing or recycling that segment.
                if (
                    attempts < ATTEMPTS_MAX
                    and str(error) != problem
                    and find_holder(path) is not None
                ):
                    problem = str(error)
                    continue
                if isinstance(error, OSError):
                    raise _refusal(path, error) from error
                raise
            _check_unopened(path, device, copies)
            return found
    finally:
        device.close()


def read_superblock(path: Path) -> Superblock:
    """Return a directory's superblock, even while an engine has it open.

    Raises `NoFuseeDirectory` and `DirectoryRefused`.
    """
    device = _device_of(path)
    try:
        return sb.choose(_copies(path, device)).superblock
    finally:
        device.close()


@contextmanager
def closed_directory(path: Path) -> Generator[FileDevice]:
    """Lock a closed directory for reading, and yield its device.

    Raises `NoFuseeDirectory`, `DirectoryRefused` and `DirectoryLocked`.
    """
    device = _device_of(path)
    try:
        with locked_for_reading(path):
            yield device
    finally:
        device.close()


def _device_of(path: Path) -> FileDevice:
    check_directory(path)
    try:
        return FileDevice(path, candidate_methods()[0], 0)
    except OSError as error:
        raise _refusal(path, error) from error


def _copies(path: Path, device: FileDevice) -> list[bytes | None]:
    try:
        return read_copies(device)
    except OSError as error:
        raise _refusal(path, error) from error


def _check_unopened(path: Path, device: FileDevice, copies: Sequence[bytes | None]) -> None:
    now = _copies(path, device)
    if now != copies and _boots(now) != _boots(copies):
        raise DirectoryChanged(f"{path} was opened by an engine while it was read")


def _boots(copies: Sequence[bytes | None]) -> int | None:
    """Return the directory's boot count, or None if the superblock is unusable."""
    try:
        return sb.choose(copies).superblock.boot_count
    except sb.SuperblockRefused:
        return None


def _refusal(path: Path, error: OSError) -> DirectoryRefused:
    if error.errno in (errno.EACCES, errno.EPERM):
        who = f"user {os.geteuid()}" if sys.platform != "win32" else "this user"
        advice = f"no permission for {who}; run this as the owner of the directory"
    elif error.errno == errno.ENOTDIR:
        advice = "it is not a directory; name the engine's directory (--dir or FUSEE_DIR)"
    else:
        advice = error.strerror or str(error)
    return DirectoryRefused(f"{error.filename or path} cannot be read: {advice}")
