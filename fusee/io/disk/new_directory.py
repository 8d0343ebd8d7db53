"""Create a Fusee directory atomically.

The directory is written durably as NAME.unfinished and then renamed to NAME. No engine opens what a
crash leaves under the temporary name, and the next attempt removes it.
"""

import os
import shutil
from collections.abc import Callable
lazy from pathlib import Path

from fusee.base.errors import DirectoryRefused
from fusee.io.disk.calibration import calibrate
from fusee.io.disk.directory import LOCK_FILE, Directory, make_directory
from fusee.io.disk.durable_files import rename_file
from fusee.io.disk.file_device import FileDevice

UNFINISHED = ".unfinished"


def check_new(path: Path) -> None:
    """Raise `DirectoryRefused` if anything exists at the path."""
    if os.path.lexists(path):
        raise DirectoryRefused(f"{path} already exists; choose a path that does not")


def create_directory[T](path: Path, fill: Callable[[FileDevice], T]) -> T:
    """Create a directory with the files that `fill` writes, and return the result of `fill`.

    Raises `DirectoryRefused`, also for an OSError from `fill`, or `DirectoryLocked` while another
    process is creating the same directory. Other errors of `fill` propagate. After any error, the
    directory does not exist.
    """
    path = path.absolute()
    check_new(path)
    try:
        return _create(path, fill)
    except OSError as error:
        raise DirectoryRefused(
            f"{path} cannot be created: {error}. Check the disk, or choose a path on another one"
        ) from error


def _create[T](path: Path, fill: Callable[[FileDevice], T]) -> T:
    make_directory(path.parent)
    unfinished = path.with_name(path.name + UNFINISHED)
    directory = Directory.acquire(unfinished)
    try:
        _remove_files(unfinished)
        device = FileDevice(unfinished, calibrate(unfinished).method, 0)
        try:
            filled = fill(device)
        finally:
            device.close()
        _give_name(unfinished, path)
        return filled
    except BaseException:
        # Free the space: the disk may be full.
        shutil.rmtree(unfinished, ignore_errors=True)
        raise
    finally:
        directory.release()


def _remove_files(unfinished: Path) -> None:
    """Remove the files of a crashed attempt, except the lock. Calibration removes its own."""
    for place in unfinished.iterdir():
        if place.name != LOCK_FILE and not place.is_dir():
            place.unlink()


def _give_name(unfinished: Path, path: Path) -> None:
    parent_fd = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        rename_file(parent_fd, unfinished.name, path.name)
    finally:
        os.close(parent_fd)
