"""Open connections to a run store's database, which is in a file or in memory.

The connection settings, and their reasons:

- WAL mode: readers continue during a transaction, and a commit needs no flush.
- `synchronous = NORMAL`: a power cut rolls back the last transactions, which the log still has, and
  damages nothing. Savepoints use FULL.
- `fullfsync`: on macOS a plain fsync leaves data in the disk's cache. Other systems ignore it.
- No automatic WAL checkpoints: the WAL is copied into the file only after savepoints (RS-19).
- Pages of 4 KiB, the unit that a disk writes. Larger pages save 3 % of the space, but each changed
  row costs a whole page.
- No mmap: a failing disk would kill the process with SIGBUS instead of failing a statement, and the
  file's pages would count as process memory. Each connection has an 8 MiB cache instead.
"""

import os
import sqlite3
import sys
from collections.abc import Callable, Generator, Iterator
from contextlib import (
    AbstractContextManager,
    ExitStack,
    closing,
    contextmanager,
    nullcontext,
    suppress,
)
from pathlib import Path
from typing import BinaryIO, Protocol
from urllib.parse import quote

from fusee.io.disk.directory import sync_directory
from fusee.io.disk.durable_files import UNFINISHED
from fusee.io.disk.range_flush import flush_range
from fusee.io.disk.write_methods import sync_file
from fusee.io.host.pacer import PIECE_BYTES
from fusee.store import fork_guard
from fusee.store.failures import WriteBackFailed
from fusee.store.sqlite_version import check_version

if sys.platform != "win32":
    import fcntl

PAGE_BYTES = 4096
FILE = "runs.db"
OLD = ".old"
_DAMAGED = "-damaged"
"""The suffix of the marker file that says that a database was found damaged."""
_SIDES = ("", "-wal", "-shm", _DAMAGED)
_SETTINGS = """
PRAGMA synchronous = NORMAL;
PRAGMA fullfsync = ON;
PRAGMA wal_autocheckpoint = 0;
PRAGMA journal_size_limit = 67108864;
PRAGMA cache_size = -8192;
"""
_unmarked: set[Path] = set()
"""Damaged files whose marker could not be written.

The set is global, because one file can have several `FileLocation` objects.
"""


def file_of(store_op: int) -> str:
    """Return the name of the active database file, given the superblock's `store_op`.

    A store that is built from a checkpoint gets a new name, so the previous store stays valid until
    the superblock switches to the new one.
    """
    return f"runs-{store_op}.db" if store_op else FILE


class DatabaseLocation(Protocol):
    """The location of one database."""

    name: str
    """The name to use in messages."""

    @property
    def is_empty(self) -> bool:
        """Whether there is no database."""
        ...

    def connect(self) -> sqlite3.Connection:
        """Return a connection in autocommit mode, for one thread at a time.

        Raises `sqlite3.DatabaseError` if the file is not a database. An in-memory database has only
        one connection, so all its users must share a thread.
        """
        ...

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Yield read-only connections: first to the main file alone, then to it with its WAL.

        Yield nothing if there is no WAL.
        """
        ...

    def set_aside(self) -> None:
        """Move the database away, keeping it for inspection. It must not be open."""
        ...

    @property
    def is_marked_damaged(self) -> bool:
        """Whether the database was found damaged."""
        ...

    def mark_damaged(self) -> None:
        """Record that the database is damaged, for the next process that opens it (RS-13)."""
        ...

    def renew_wal(self) -> None:
        """Make the readable contents of the WAL durable (RS-29). The database must not be open."""
        ...


class FileLocation:
    """A database file in an engine's locked directory."""

    piece_pages = PIECE_BYTES // PAGE_BYTES
    """How many pages are written back at once."""
    _fd: int | None = None
    """One of SQLite's descriptors of the main file."""

    def __init__(self, directory: Path, file: str = FILE) -> None:
        self._directory = directory
        self._path = directory / file
        self.name = str(self._path)

    @property
    def is_empty(self) -> bool:
        """Whether there is no file."""
        return not self._path.exists()

    def connect(self) -> sqlite3.Connection:
        """Open the file, or create it with access for its owner only."""
        if self.is_empty:
            _unmarked.discard(self._path)
            os.close(os.open(self._path, os.O_CREAT | os.O_WRONLY, 0o600))
            sync_directory(self._directory)
        fork_guard.check_not_inherited(self._path)
        connection = _connect(self.name)
        connection.around_close = self._without_wal_copy
        connection.directory = self._directory
        fork_guard.register(connection, self._path)
        return connection

    @contextmanager
    def _without_wal_copy(self) -> Generator[None]:
        """Keep a close from copying a damaged store's WAL into the file (RS-29).

        SQLite does that when the last connection closes, unless that one is read-only.
        """
        with ExitStack() as last:
            with suppress(sqlite3.Error, OSError):
                if self.is_marked_damaged and not self.is_empty:
                    self.mark_damaged()  # The disk may accept the marker by now.
                    last.enter_context(self._reading("mode=ro")).execute("PRAGMA user_version")
            yield

    def _reading(self, how: str) -> closing[sqlite3.Connection]:
        fork_guard.check_not_inherited(self._path)
        # Not `Path.as_uri`: it imports urllib.request at its first call. That can fail here,
        # in a finalizer or with no descriptor left.
        path = quote(os.fsencode(self._path.absolute().as_posix())).lstrip("/")
        return closing(sqlite3.connect(f"file:///{path}?{how}", uri=True))

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Connect read-only, because closing a writable connection copies the WAL into the file."""
        if self.is_empty or not self._side("-wal").exists():
            return
        for how in ("immutable=1", "mode=ro"):
            with self._reading(how) as connection:
                yield connection

    def set_aside(self) -> None:
        """Rename the file and its companion files."""
        for side in _SIDES:
            if self._side(side).exists():
                self._side(side).replace(self._side(OLD + side))
        sync_directory(self._directory)

    @property
    def is_marked_damaged(self) -> bool:
        """Whether the file is marked as damaged."""
        return self._path in _unmarked or self._side(_DAMAGED).exists()

    def mark_damaged(self) -> None:
        """Create the marker file. If that fails, the next process finds the damage itself."""
        _unmarked.add(self._path)
        with suppress(OSError):
            self._side(_DAMAGED).touch(mode=0o600)
            _unmarked.discard(self._path)

    def renew_wal(self) -> None:
        """Rewrite the WAL, since the page cache may hold pages that a failed flush never wrote."""
        wal, new = self._side("-wal"), self._side("-wal.new")
        if not wal.exists():
            return
        import shutil  # Most stores have no WAL as they open, and it loads three compressors.

        with self._exclusive_lock():
            try:
                new.touch(mode=0o600)
                shutil.copyfile(wal, new)
                with new.open("rb") as file:
                    sync_file(file.fileno())
                new.replace(wal)
            finally:
                new.unlink(missing_ok=True)  # It would use up the last space on a full disk.
        sync_directory(self._directory)

    @contextmanager
    def _exclusive_lock(self) -> Generator[None]:
        """Take SQLite's lock on the file. Raises `OSError` if another connection has it open.

        That connection would keep using the old WAL, and copy it into the file with the new WAL's
        index.
        """
        if list(_descriptors_of(self._path)):
            # Do not even open the file: closing any descriptor releases all of the process's locks
            # on it.
            raise OSError("another connection in this process has it open")
        with self._path.open("r+b") as file:
            try:
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except (BlockingIOError, PermissionError) as error:
                raise OSError("another program has it open") from error
            yield

    @property
    def wal_bytes(self) -> int:
        """The size of the WAL's file, or 0 if it is unknown."""
        with suppress(OSError), self.open_wal() as wal:
            return wal.seek(0, os.SEEK_END)
        return 0

    @property
    def size_bytes(self) -> int:
        """The size of the file and its WAL. Raises `OSError`."""
        return self._path.stat().st_size + self.wal_bytes

    @property
    def copy_path(self) -> Path:
        """Where a compaction writes its copy. An opening engine removes files of this suffix."""
        return self._side(f"-compact{UNFINISHED}")

    def open_wal(self) -> BinaryIO:
        """Open the WAL. SQLite holds no lock on it that a close would release."""
        return self._side("-wal").open("r+b", buffering=0)

    def write_back(self, offset: int, size_bytes: int, wal: BinaryIO | None = None) -> None:
        """Write a range of the WAL, or else of the main file, to the disk before SQLite does.

        A connection must be open. Raises `WriteBackFailed` if pages may be lost.
        """
        try:
            self._flush_range(offset, size_bytes, wal)
        except OSError as error:
            raise WriteBackFailed(f"a flush of {self.name} failed: {error}") from error

    def _flush_range(self, offset: int, size_bytes: int, wal: BinaryIO | None) -> None:
        if (fd := self._borrow_descriptor() if wal is None else wal.fileno()) is not None:
            flush_range(fd, offset, size_bytes)

    def _borrow_descriptor(self) -> int | None:
        """Return SQLite's descriptor, since closing another one would release SQLite's locks.

        For the same reason, SQLite closes none while a connection is open in WAL mode.
        """
        with suppress(OSError):
            if self._fd is not None and os.path.samestat(os.fstat(self._fd), self._path.stat()):
                return self._fd
        self._fd = None
        with suppress(OSError):
            found = _descriptors_of(self._path)
            self._fd = next((fd for fd in found if _flags(fd) & os.O_RDWR), None)
        return self._fd

    def _side(self, ending: str) -> Path:
        return self._path.with_name(self._path.name + ending)


class MemoryLocation:
    """An in-memory database, for an engine without a directory."""

    name = ":memory:"

    def __init__(self) -> None:
        self._connection: sqlite3.Connection | None = None

    @property
    def is_empty(self) -> bool:
        """Whether no connection has been opened yet."""
        return self._connection is None

    def connect(self) -> sqlite3.Connection:
        """Return the connection."""
        if self._connection is None:
            self._connection = _connect(self.name)
            fork_guard.register(self._connection, None)
        return self._connection

    def peek(self) -> Iterator[sqlite3.Connection]:
        """There is no WAL."""
        yield from ()

    def set_aside(self) -> None:
        """Forget the database."""
        self._connection = None

    is_marked_damaged = False

    def mark_damaged(self) -> None:
        """Do nothing: the database ends with the process."""

    def renew_wal(self) -> None:
        """There is no WAL."""


class Connection(sqlite3.Connection):
    """A connection that closes itself silently when it is garbage collected.

    That happens after an engine failed to close. The base class would emit a warning that the
    user cannot act on.
    """

    around_close: Callable[[], AbstractContextManager[None]] = nullcontext
    """A context manager that the location wraps around the close."""
    directory: Path | None = None
    """The directory of its files; None for a database in memory."""

    def close(self) -> None:
        """Close the connection, unless it was inherited from a parent process (RS-31)."""
        if not fork_guard.unregister(self):
            return
        around, self.around_close = self.around_close, nullcontext
        with around():
            super().close()

    def __del__(self) -> None:
        with suppress(sqlite3.ProgrammingError):  # It was never opened.
            self.close()


def sync_directory_of(connection: sqlite3.Connection) -> None:
    """Make the name of a connection's WAL durable on macOS. Raises `OSError`.

    SQLite flushes the directory of a new WAL with a plain fsync, even under `PRAGMA fullfsync`.
    That is enough on other systems.
    """
    if isinstance(connection, Connection) and connection.directory and sys.platform == "darwin":
        sync_directory(connection.directory)


def _descriptors_of(path: Path) -> Iterator[int]:
    """Yield this process's descriptors of a file, on systems that list them."""
    wanted = path.stat()
    with suppress(FileNotFoundError):
        for listed in Path("/dev/fd").iterdir():
            with suppress(OSError):  # It is already closed, like the listing's own descriptor.
                fd = int(listed.name)
                if os.path.samestat(os.fstat(fd), wanted) and not _only_names(fd):
                    yield fd


def _flags(fd: int) -> int:
    return fcntl.fcntl(fd, fcntl.F_GETFL)


def _only_names(fd: int) -> bool:
    """Whether `fd` is an `O_PATH` descriptor, which cannot read or lock and is not SQLite's."""
    # Some builds of Python for Linux lack the flag.
    return sys.platform == "linux" and bool(_flags(fd) & getattr(os, "O_PATH", 0))


def _connect(name: str) -> Connection:
    check_version(name)
    connection = sqlite3.connect(
        name, isolation_level=None, check_same_thread=False, factory=Connection
    )
    try:
        connection.executescript(_SETTINGS)
    except BaseException:
        connection.close()
        raise
    return connection
