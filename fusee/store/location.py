"""Where a database lies: in a file, or in memory. Gives out its connections.

What they are set to, and why:

- WAL: readers go on while a transaction is applied, and it costs no flush.
- synchronous NORMAL: a power cut takes back the last transactions, whole, and damages nothing. The
  log has them. Savepoints ask for FULL.
- fullfsync: on macOS a plain fsync leaves data in the disk's cache. Other systems ignore it.
- The WAL is copied into the file behind savepoints, and not when SQLite thinks fit: see RS-19.
- Pages of 4 KiB: what a disk writes. Larger ones save 3 % of the space, and each row that changes
  costs a whole one.
- No mmap: a failing disk would end the process (SIGBUS) where now a statement fails, and pages of
  the file would count as memory of the process. Instead 8 MiB of cache a connection.
"""

from __future__ import annotations

import os
import shutil
import sqlite3
import sys
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Protocol
from urllib.parse import quote

from fusee.io.disk.directory import sync_directory
from fusee.io.disk.write_methods import sync_file
from fusee.store import fork_guard
from fusee.store.sqlite_version import check_version

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator
    from contextlib import AbstractContextManager

if sys.platform != "win32":
    import fcntl

FILE = "runs.db"
OLD = ".old"
_DAMAGED = "-damaged"
"""A file of this ending says that the one beside it was found damaged."""
_SIDES = ("", "-wal", "-shm", _DAMAGED)
_SETTINGS = """
PRAGMA synchronous = NORMAL;
PRAGMA fullfsync = ON;
PRAGMA wal_autocheckpoint = 0;
PRAGMA journal_size_limit = 67108864;
PRAGMA cache_size = -8192;
"""
_unmarked: set[Path] = set()
"""Files that were found damaged while their disk took no mark. One file has many
`FileLocation`s."""


def file_of(store_op: int) -> str:
    """Return which file is in force, by `store_op` of the superblock.

    One that is built of a checkpoint gets a name of its own: until the superblock says so, the
    one before it counts.
    """
    return f"runs-{store_op}.db" if store_op else FILE


class DatabaseLocation(Protocol):
    """What holds one database."""

    name: str
    """For people."""

    @property
    def is_empty(self) -> bool:
        """Whether there is no database."""
        ...

    def connect(self) -> sqlite3.Connection:
        """Return a connection in autocommit mode, for one thread at a time.

        Raises `sqlite3.DatabaseError` for what is no database.

        Those in memory are one and the same, so all their threads must be one as well.
        """
        ...

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Yield connections that change nothing: to the file alone, then to it with its WAL.

        None where there is no WAL.
        """
        ...

    def set_aside(self) -> None:
        """Begin anew; what is there stays beside it, for people. Nothing has it open."""
        ...

    @property
    def is_condemned(self) -> bool:
        """Whether the database was found damaged."""
        ...

    def condemn(self) -> None:
        """Remember that the database is damaged, for whoever opens it next (RS-13)."""
        ...

    def renew_wal(self) -> None:
        """Make durable what can be read of the WAL (RS-29). Nothing has it open."""
        ...


class FileLocation:
    """A file in the directory of an engine, which is locked."""

    def __init__(self, directory: Path, file: str = FILE) -> None:
        self._directory = directory
        self._path = directory / file
        self.name = str(self._path)

    @property
    def is_empty(self) -> bool:
        """Whether there is no file."""
        return not self._path.exists()

    def connect(self) -> sqlite3.Connection:
        """Open the file, or make it, readable for its owner only."""
        if self.is_empty:
            _unmarked.discard(self._path)
            os.close(os.open(self._path, os.O_CREAT | os.O_WRONLY, 0o600))
            sync_directory(self._directory)
        fork_guard.check_not_inherited(self._path)
        connection = _connect(self.name)
        connection.around_close = self._sparing_the_file
        connection.directory = self._directory
        fork_guard.opened(connection, self._path)
        return connection

    @contextmanager
    def _sparing_the_file(self) -> Generator[None]:
        """RS-29: the last connection copies the WAL into the file, unless it may not write."""
        with ExitStack() as last:
            with suppress(sqlite3.Error, OSError):
                if self.is_condemned and not self.is_empty:
                    self.condemn()  # The disk may take a mark by now.
                    last.enter_context(self._reading("mode=ro")).execute("PRAGMA user_version")
            yield

    def _reading(self, how: str) -> closing[sqlite3.Connection]:
        fork_guard.check_not_inherited(self._path)
        # Not `Path.as_uri`: from Python 3.14 on it imports urllib.request at its first call. That
        # can fail here, in a finalizer or with no descriptor left.
        path = quote(os.fsencode(self._path.absolute().as_posix())).lstrip("/")
        return closing(sqlite3.connect(f"file:///{path}?{how}", uri=True))

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Read the file. Any other connection would write the WAL into it when it is closed."""
        if self.is_empty or not self._side("-wal").exists():
            return
        for how in ("immutable=1", "mode=ro"):
            with self._reading(how) as connection:
                yield connection

    def set_aside(self) -> None:
        """Rename the file and what SQLite keeps beside it."""
        for side in _SIDES:
            if self._side(side).exists():
                self._side(side).replace(self._side(OLD + side))
        sync_directory(self._directory)

    @property
    def is_condemned(self) -> bool:
        """Whether there is a mark beside the file."""
        return self._path in _unmarked or self._side(_DAMAGED).exists()

    def condemn(self) -> None:
        """Put a mark beside the file. Where the disk takes none, the next one finds the damage."""
        _unmarked.add(self._path)
        with suppress(OSError):
            self._side(_DAMAGED).touch(mode=0o600)
            _unmarked.discard(self._path)

    def renew_wal(self) -> None:
        """Write the WAL anew: the cache may show pages that a failed flush has left unwritten."""
        wal, new = self._side("-wal"), self._side("-wal.new")
        if not wal.exists():
            return
        with self._kept_from_others():
            try:
                new.touch(mode=0o600)
                shutil.copyfile(wal, new)
                with new.open("rb") as file:
                    sync_file(file.fileno())
                new.replace(wal)
            finally:
                new.unlink(missing_ok=True)  # It would keep the last room of a full disk.
        sync_directory(self._directory)

    @contextmanager
    def _kept_from_others(self) -> Generator[None]:
        """Take SQLite's lock of the file. Raises `OSError` where somebody else has it open.

        That one would go on with the old WAL, and copy it into the file by the index of the new.
        """
        if _is_open_here(self._path):
            # Not even tried: closing a descriptor ends all locks that the process has of its file.
            raise OSError("somebody else in this process has it open")
        with self._path.open("r+b") as file:
            try:
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except (BlockingIOError, PermissionError) as error:
                raise OSError("another program has it open") from error
            yield

    def _side(self, ending: str) -> Path:
        return self._path.with_name(self._path.name + ending)


class MemoryLocation:
    """Memory, for engines without a directory."""

    name = ":memory:"

    def __init__(self) -> None:
        self._connection: sqlite3.Connection | None = None

    @property
    def is_empty(self) -> bool:
        """Whether nobody has asked for it yet."""
        return self._connection is None

    def connect(self) -> sqlite3.Connection:
        """Return the connection."""
        if self._connection is None:
            self._connection = _connect(self.name)
        return self._connection

    def peek(self) -> Iterator[sqlite3.Connection]:
        """There is no WAL."""
        yield from ()

    def set_aside(self) -> None:
        """Forget the database."""
        self._connection = None

    is_condemned = False

    def condemn(self) -> None:
        """It ends with the process."""

    def renew_wal(self) -> None:
        """There is no WAL."""


class Connection(sqlite3.Connection):
    """Closes itself when nobody has it any more, as after an engine that could not close.

    So does its base. But that warns of it from Python 3.13 on, where no warning helps anybody.
    """

    around_close: Callable[[], AbstractContextManager[None]] = nullcontext
    """What its place does around its end."""
    directory: Path | None = None
    """The directory of its files; None for a database in memory."""

    def close(self) -> None:
        """Let go of the database, unless it is that of a parent (RS-31)."""
        if not fork_guard.let_go(self):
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


def _is_open_here(path: Path) -> bool:
    """Return whether this process has a descriptor of a file, where the system lists them."""
    wanted = path.stat()
    with suppress(FileNotFoundError):
        for listed in Path("/dev/fd").iterdir():
            with suppress(OSError):  # It is closed by now, as that of the list itself.
                fd = int(listed.name)
                if os.path.samestat(os.fstat(fd), wanted) and not _only_names(fd):
                    return True
    return False


def _only_names(fd: int) -> bool:
    """Such a descriptor can neither read nor lock: it is no connection."""
    return sys.platform == "linux" and bool(fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_PATH)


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
