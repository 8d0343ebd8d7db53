"""A directory of Fusee that appears whole or not at all.

    NAME.unfinished ──everything in it written and durable──> NAME

What a crash leaves has the other name, under which no engine looks, and the next attempt begins
with removing it.
"""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING, TypeVar

from fusee.base.errors import DirectoryRefused
from fusee.io.disk.calibration import calibrate
from fusee.io.disk.directory import LOCK_FILE, Directory, make_directory
from fusee.io.disk.durable_files import rename_file
from fusee.io.disk.file_device import FileDevice

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

T = TypeVar("T")
UNFINISHED = ".unfinished"


def check_new(path: Path) -> None:
    """Raise `DirectoryRefused` unless a directory can be made at a path: nothing is there yet."""
    if os.path.lexists(path):
        raise DirectoryRefused(f"{path} is there already; name a path that is not")


def create_directory(path: Path, fill: Callable[[FileDevice], T]) -> T:
    """Make a directory with what `fill` writes; return what that returns.

    Raises `DirectoryRefused`, `DirectoryLocked` while another process makes the same one, and what
    `fill` raises but for an OSError, which is a refusal too; then there is none.
    """
    path = path.absolute()
    check_new(path)
    try:
        return _create(path, fill)
    except OSError as error:
        raise DirectoryRefused(
            f"{path} cannot be made: {error}. See to the disk, or name a path on another one"
        ) from error


def _create(path: Path, fill: Callable[[FileDevice], T]) -> T:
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
        # A full disk should not stay full of what nobody can use.
        shutil.rmtree(unfinished, ignore_errors=True)
        raise
    finally:
        directory.release()


def _remove_files(unfinished: Path) -> None:
    """Remove what a crash has left; the lock is ours, and stays. Calibration sees to its own."""
    for place in unfinished.iterdir():
        if place.name != LOCK_FILE and not place.is_dir():
            place.unlink()


def _give_name(unfinished: Path, path: Path) -> None:
    parent_fd = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        rename_file(parent_fd, unfinished.name, path.name)
    finally:
        os.close(parent_fd)
