"""A directory of real files, with a model of their page cache and disk.

    a write     is in the file at once, and durable after a flush of that file
    a flush     that fails is not retried: some writes are lost, and the next flush succeeds.
                The cache may still show them (ext4, XFS) or not (Btrfs, or memory pressure)
    a name      that is new becomes durable with its file; a removed one may come back until
                the next file is created and flushed

Files that SQLite does not write, such as chunks, are never flushed. `halt` ends a process at any
operation. Its later writes go to a directory that is never read again.
"""

from __future__ import annotations

import os
import shutil
import sqlite3
import tempfile
import weakref
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from sim.files import vfs
from sim.files.page_cache import EVERYTHING, NOTHING, CachedFile, Loss
from sim.files.vfs import OK

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

_CODES: Final = {
    "read": sqlite3.SQLITE_IOERR_READ,
    "write": sqlite3.SQLITE_IOERR_WRITE,
    "truncate": sqlite3.SQLITE_IOERR_TRUNCATE,
    "sync": sqlite3.SQLITE_IOERR_FSYNC,
    "write-back": sqlite3.SQLITE_IOERR_FSYNC,
    "delete": sqlite3.SQLITE_IOERR_DELETE,
}
OPERATIONS: Final = tuple(_CODES)


class SurvivingFiles(NamedTuple):
    """The files that the next process finds."""

    seen: dict[str, bytes]
    files: dict[str, CachedFile]
    removed: dict[str, CachedFile]


NEW: Final = SurvivingFiles({}, {}, {})


def _sound(operation: str, name: str) -> bool:
    return False


class Volume:
    """Implements `vfs.Disk` for one process."""

    def __init__(self, random: Random, remains: SurvivingFiles = NEW) -> None:
        vfs.check()
        self.directory = Path(tempfile.mkdtemp(prefix="fusee-sim-")).resolve()
        self.fails: Callable[[str, str], bool] = _sound
        """Is asked before each operation, with the name of its file; may call `halt`."""
        self.is_full = False
        self.flush_loss = EVERYTHING
        self.shows_lost_writes = True
        """What a flush that fails leaves on the disk, and in the cache."""
        self.remains: SurvivingFiles | None = None
        """Set when the process has ended."""
        self._random = random
        self._files, self._removed = dict(remains.files), dict(remains.removed)
        self._held: dict[str, int] = {}
        """A descriptor of each file, so that no other gets its inode: a new name shows by that."""
        self.close = weakref.finalize(self, _remove, self.directory, self._held)
        vfs.mount(self.directory, weakref.proxy(self))
        for name, content in remains.seen.items():
            (self.directory / name).parent.mkdir(exist_ok=True)
            (self.directory / name).write_bytes(content)
        self._held.update({name: os.open(self.directory / name, os.O_PATH) for name in self._files})

    def heal(self) -> None:
        """Let all operations succeed."""
        self.fails, self.is_full = _sound, False

    def step(self, name: str) -> None:
        """Something was done without SQLite: the process may end here, too."""
        if self.remains is None:
            self.fails("step", name)

    # ------------------------------------------------------------ what SQLite does

    def read(self, path: Path) -> int:
        """Let a read pass or fail."""
        return self._code("read", path)

    def write(self, path: Path, offset: int, data: bytes) -> tuple[int, int]:
        """Take a write, or its beginning."""
        code, done_bytes = self._code("write", path), len(data)
        if code:
            done_bytes = self._random.randrange(len(data))
        elif self.is_full and self._counts(path):
            done_bytes = min(done_bytes, max(0, path.stat().st_size - offset))
            code = sqlite3.SQLITE_FULL if done_bytes < len(data) else OK
        if done_bytes and self._counts(path):
            self._files[path.name] = self._file(path).written(offset, data[:done_bytes])
        return code, done_bytes

    def truncate(self, path: Path, size_bytes: int) -> int:
        """Take another size."""
        code = self._code("truncate", path)
        if not code and self._counts(path):
            self._files[path.name] = self._file(path).truncated(size_bytes)
        return code

    def sync(self, path: Path) -> int:
        """Make a file durable, or lose some of it."""
        return self._flush(path, self._code("sync", path))

    def write_back(self, path: Path) -> int:
        """Let an early write-back pass, which promises nothing, or fail as a flush does."""
        code = self._code("write-back", path)
        return code and self._flush(path, code)

    def _flush(self, path: Path, code: int) -> int:
        if not self._counts(path):
            return code
        file = self._file(path)
        left = file.flushed(self.flush_loss if code else NOTHING, self._random)
        self._files[path.name] = left
        if code and not self.shows_lost_writes:
            with path.open("r+b") as cached:
                cached.write(left.durable.ljust(path.stat().st_size, b"\0"))
        if not code and not file.is_named:
            self._scan_directory()
            self._files[path.name] = left._replace(is_named=True)
            self._removed.clear()
        return code

    def delete(self, path: Path) -> int:
        """Let a file be removed, or not."""
        return self._code("delete", path)

    def _code(self, operation: str, path: Path) -> int:
        has_failed = self.remains is None and self.fails(operation, path.name)
        return _CODES[operation] if has_failed else OK

    def _counts(self, path: Path) -> bool:
        """Whether anybody will find what is done to a file: one that was removed may be open."""
        return self.remains is None and path.exists()

    def _file(self, path: Path) -> CachedFile:
        held = self._held.get(path.name)
        if held is not None and not os.path.samestat(os.fstat(held), path.stat()):
            self._scan_directory()
        if path.name not in self._held:
            self._held[path.name] = os.open(path, os.O_PATH)
            self._files[path.name] = CachedFile()
        return self._files[path.name]

    def _scan_directory(self) -> None:
        """Learn which files were renamed or removed."""
        names = {entry.inode(): entry.name for entry in os.scandir(self.directory)}
        for name, held in list(self._held.items()):
            now = names.get(os.fstat(held).st_ino)
            if now == name:
                continue
            os.close(self._held.pop(name))
            file = self._files.pop(name)
            path = self.directory / name
            if path.exists() and path.stat().st_size:
                # Another was put in its place, and not by SQLite: whoever does so has flushed it.
                self._held[name] = os.open(path, os.O_PATH)
                self._files[name] = CachedFile(path.read_bytes(), is_named=True)
            elif now is None and file.is_named:  # One that was set aside is never read again.
                self._removed[name] = file

    # ------------------------------------------------------------ how a process ends

    def left_by(self, loss: Loss | None) -> SurvivingFiles:
        """Return what a power cut would leave now; without a `loss`, the end of the process."""
        self._scan_directory()
        seen = {
            str(path.relative_to(self.directory)): path.read_bytes()
            for path in sorted(self.directory.rglob("*"))
            if path.is_file()
        }
        if loss is None:
            return SurvivingFiles(seen, dict(self._files), dict(self._removed))
        random, files = self._random, {}
        for name, content in seen.items():
            file = self._files.get(name) or CachedFile().written(0, content)
            if file.is_named or random.random() >= loss.writes:
                files[name] = file
        for name, file in self._removed.items():
            if name not in files and random.random() < loss.writes:
                files[name] = file
        left = {name: file.flushed(loss, random).durable for name, file in files.items()}
        known = [name for name in left if name in self._files or name in self._removed]
        return SurvivingFiles(
            left, {name: CachedFile(left[name], is_named=True) for name in known}, {}
        )

    def halt(self, loss: Loss | None) -> None:
        """End the process here, unless it has ended."""
        if self.remains is None:
            self.remains = self.left_by(loss)


def _remove(directory: Path, held: dict[str, int]) -> None:
    vfs.unmount(directory)
    for descriptor in held.values():
        os.close(descriptor)
    shutil.rmtree(directory)
