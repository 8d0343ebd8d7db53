"""Looking into a directory that is not one's own: no lock, no repair, not one byte changed.

Since no lock is taken, an engine may open the directory meanwhile; its first act is to count that
in the superblock, and so it is noticed. What runs there are: `fusee.offline.runs`.
"""

from __future__ import annotations

import errno
import os
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, TypeVar

from fusee.base.errors import DirectoryRefused, EngineError
from fusee.io.disk.directory import check_platform, kept_closed
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.lock_holder import find_holder
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Sequence
    from pathlib import Path

    from fusee.log.superblock import Superblock


T = TypeVar("T")
LOOKS_MAX = 5


class NoFuseeDirectory(DirectoryRefused):
    """There is nothing of Fusee at this path."""


class DirectoryChanged(EngineError):
    """An engine opened the directory while it was read; ask that engine."""


def check_directory(path: Path) -> None:
    """Raise `NoFuseeDirectory` unless there is one, `DirectoryRefused` when it cannot be read."""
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


def look_at(path: Path, look: Callable[[FileDevice, Sequence[bytes | None]], T]) -> T:
    """Read something of a directory: `look` gets its device and the copies of its superblock.

    An engine that has it open all the while may write: then `look` may be called again. Raises
    `NoFuseeDirectory`, `DirectoryRefused`, what `look` raises, and `DirectoryChanged` when an
    engine has opened it since; then nothing read here may be believed.
    """
    device = _device_of(path)
    problem, looks = "", 0
    try:
        while True:
            looks += 1
            copies = _copies(path, device)
            try:
                found = look(device, copies)
            except (EngineError, OSError) as error:
                _check_unopened(path, device, copies)
                # What was half written, or let go of, is whole or elsewhere when it is read again.
                if looks < LOOKS_MAX and str(error) != problem and find_holder(path) is not None:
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
    """Return who a directory belongs to, also while an engine has it open.

    Raises `NoFuseeDirectory` and `DirectoryRefused`.
    """
    device = _device_of(path)
    try:
        return sb.choose(_copies(path, device)).superblock
    finally:
        device.close()


@contextmanager
def closed_directory(path: Path) -> Generator[FileDevice, None, None]:
    """Lend the device of a directory that nobody has open, nor can open meanwhile, to read it.

    Raises `NoFuseeDirectory`, `DirectoryRefused` and `DirectoryLocked`.
    """
    device = _device_of(path)
    try:
        with kept_closed(path):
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
    """Return how often a directory was opened, None if it does not say."""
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
