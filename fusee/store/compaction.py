"""Rewrite a run store without its empty and half-empty pages (RS-51).

These are the steps of SQLite's `VACUUM`, which would put its copy into the system's temporary
directory. That may be small, in memory or read-only, and must not get users' data.

1. `VACUUM INTO` writes a dense copy next to the store.
2. The backup API writes the copy's pages over the store's, in one transaction of its WAL.
3. A checkpoint copies the WAL into the file, and truncates both.

The file keeps its name, so other connections go on reading.
"""

import sqlite3
import threading
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager, suppress

from fusee.base.errors import RunStoreDamaged
from fusee.base.store_usage import StoreUsage
from fusee.io.disk.mounts import free_bytes
from fusee.io.disk.write_methods import sync_file
from fusee.store.failures import classify_write_error, is_damage
from fusee.store.schema import USED_BYTES
lazy from fusee.store.location import FileLocation

PAGES_AT_ONCE = 4096
"""How many pages are written between two checks for an interruption."""


def usage_of(place: FileLocation, used_bytes: int, *, is_compacting: bool = False) -> StoreUsage:
    """Measure a store's files and their disk. Raises `OSError`."""
    return StoreUsage(
        place.size_bytes, used_bytes, free_bytes(place.copy_path.parent), is_compacting
    )


class CompactionFailed(Exception):
    """The store is as it was. The message says why."""


class Rewriter:
    """Rewrites one store. Call `rewrite` on the thread of the store's transactions."""

    def __init__(self, place: FileLocation, on_damage: Callable[[Exception], object]) -> None:
        """`on_damage` is called on that thread if the store proves to be damaged (RS-13)."""
        self._place = place
        self._on_damage = on_damage
        self._lock = threading.Lock()
        """Keeps `interrupt` from using a connection that is being closed."""
        self._open: set[sqlite3.Connection] = set()
        self._is_interrupted = False

    def rewrite(self) -> None:
        """Take steps 1 and 2. Raises `CompactionFailed`, or the error of a failing disk."""
        try:
            self._remove_copy()
            with self._using(self._place.connect()) as store:
                (used_bytes,) = store.execute(USED_BYTES).fetchall()[0]
                if lack := usage_of(self._place, used_bytes).lack_of_room:
                    raise CompactionFailed(lack)
                self._copy(store)
                with self._using(sqlite3.connect(self._place.copy_path)) as copy:
                    self._check(copy)
                    self._replace(store, copy)
        except _StoreUnwritable as unwritable:
            raise unwritable.cause from None
        except (sqlite3.Error, OSError) as error:
            raise CompactionFailed(str(error)) from error
        finally:
            with suppress(OSError):  # The next open removes it.
                self._remove_copy()

    def interrupt(self) -> None:
        """Make `rewrite` fail soon, now or at its next call. Any thread may call this."""
        with self._lock:
            self._is_interrupted = True
            for connection in self._open:
                connection.interrupt()

    def _copy(self, store: sqlite3.Connection) -> None:
        self._place.copy_path.touch(mode=0o600)
        try:
            store.execute("VACUUM INTO CAST(? AS TEXT)", (bytes(self._place.copy_path),))
        except sqlite3.Error as error:
            if is_damage(error):
                self._on_damage(error)
            raise
        # Only a flush reports a write that the disk has lost, and the copy will replace the store.
        with self._place.copy_path.open("rb") as file:
            sync_file(file.fileno())

    def _check(self, copy: sqlite3.Connection) -> None:
        (found,) = copy.execute("PRAGMA quick_check(1)").fetchall()[0]
        if found != "ok":
            raise CompactionFailed(f"the copy of the run store is damaged: {found}")

    def _replace(self, store: sqlite3.Connection, copy: sqlite3.Connection) -> None:
        store.execute("PRAGMA synchronous = FULL")  # The WAL is copied only when durable (RS-19).
        try:
            copy.backup(store, pages=PAGES_AT_ONCE, progress=self._check_wanted)
        except sqlite3.Error as error:
            if isinstance(classify_write_error(error), RunStoreDamaged):
                raise _StoreUnwritable(error) from error
            raise

    def _check_wanted(self, *_: int) -> None:
        if self._is_interrupted:
            raise CompactionFailed("the engine is closing")

    @contextmanager
    def _using(self, connection: sqlite3.Connection) -> Generator[sqlite3.Connection]:
        with closing(connection):
            with self._lock:
                self._check_wanted()
                self._open.add(connection)
            try:
                yield connection
            finally:
                with self._lock:
                    self._open.remove(connection)

    def _remove_copy(self) -> None:
        path = self._place.copy_path
        path.with_name(f"{path.name}-journal").unlink(missing_ok=True)
        path.unlink(missing_ok=True)


class _StoreUnwritable(Exception):
    """A write or a flush of the store itself has failed, which its applier must learn (RS-29)."""

    def __init__(self, cause: sqlite3.Error) -> None:
        super().__init__()
        self.cause = cause
