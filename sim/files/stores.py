"""Run stores in real files for a whole process, which may crash at any write or flush of SQLite.

The workload `files` of the full and cluster levels uses these instead of `StoreDisks`. A crash is
either a kill, which keeps the page cache, or a power cut, which tears and loses unflushed writes.
While the disk is faulty any operation may fail, on any thread, also while the engine opens or
closes.
"""

from __future__ import annotations

import sqlite3
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakSet

from fusee.store.location import Connection, file_of
from fusee.testing.world.device import PowerLost
from fusee.testing.world.disk import FREE_BYTES
from fusee.testing.world.seeds import stream
from sim.files import vfs
from sim.files.locations import VfsLocation, VfsStores
from sim.files.page_cache import LOSSES
from sim.files.volume import NEW, Volume
from sim.store_crash_points import CrashPointMixin

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sim.files.page_cache import Loss
    from sim.files.volume import SurvivingFiles
    from sim.store_faults import StoreWorld

FILE_POINTS: Final = {
    "file-write": 0.0005, "file-sync": 0.03, "file-truncate": 0.05, "file-delete": 0.05,
}  # fmt: skip
"""With the chance of dying before that operation."""
FAILING: Final = {
    "read": 0.003,
    "write": 0.002,
    "sync": 0.2,
    "truncate": 0.2,
    "delete": 0.2,
    "write-back": 0.02,
}
"""Times `store_fail` of the machine: how often an operation fails."""
FAILURES_MAX: Final = 30
"""Of a seed. Else one whose WAL is long may fail to open for days, and outlive retention."""


def file_chances(seed: int, without: frozenset[str], *, is_on_files: bool) -> dict[str, float]:
    """Draw at which operations on files the processes of a seed die, if at any."""
    if not is_on_files or "crash" in without:
        return {}
    random = stream(seed, "file chances")
    return {point: odds for point, odds in FILE_POINTS.items() if random.random() < 0.6}


class VolumeStores(CrashPointMixin, VfsStores):
    """Implements `fusee.store.stores.Stores` for successive processes.

    Each process has its own directory, which stays until the next process starts. So nothing that a
    process does during its teardown reaches another.
    """

    def __init__(self, machine: StoreWorld) -> None:
        self._machine = machine
        self._connections: WeakSet[sqlite3.Connection] = WeakSet()
        self._mount(NEW)

    def _mount(self, remains: SurvivingFiles) -> None:
        random = self._machine.file_random
        self.volume = volume = Volume(random, remains)
        volume.fails = self._fails
        volume.flush_loss, volume.shows_lost_writes = random.choice(LOSSES), random.random() < 0.5
        super().__init__(volume.directory)
        self._watch_chunks(self.given, self.taken)

    def place(self, store_op: int) -> VfsLocation:
        """Return the place of one of them."""
        return _VolumeLocation(self, file_of(store_op))

    def free_bytes(self) -> int:
        """Return that there is room: a disk is full without a warning."""
        return FREE_BYTES

    # ------------------------------------------------------------ lives

    def begin(self) -> None:
        """Lay out what the last process has left."""
        if (remains := self.volume.remains) is not None:
            self.dismantle()
            self._mount(remains)

    def set_back(self, earlier: VolumeStores) -> None:
        """Hold the files of another machine, as when a snapshot of the volume is restored."""
        self.volume.remains = earlier.volume.remains or earlier.volume.left_by(None)

    def crash(self, choose: Callable[[Sequence[Loss | None]], Loss | None]) -> None:
        """End a life by a kill or a power cut."""
        self.volume.halt(choose((None, None, None, *LOSSES)))

    def close(self) -> None:
        """End a life in order."""
        self.volume.halt(None)

    def dismantle(self) -> None:
        """Let go of descriptors and directory."""
        self.close()
        for connection in list(self._connections):
            connection.close()
        self.volume.close()
        vfs.check()

    # ------------------------------------------------------------ what SQLite does

    def watch(self, connection: sqlite3.Connection) -> sqlite3.Connection:
        """Let the statements of a connection end with its process."""
        connection.__class__ = _CrashAwareConnection
        assert isinstance(connection, _CrashAwareConnection)
        connection.volume, connection.before = self.volume, self._machine.on_statement
        self._connections.add(connection)
        return connection

    def _fails(self, operation: str, name: str) -> bool:
        machine, process = self._machine, self._machine.process
        if process is None or machine.is_inspected:
            return False
        try:
            process.point(f"file-{operation}")
        except PowerLost:
            return False  # Its statement says so.
        self.volume.is_full = process.is_store_full
        if process.is_store_full and operation == "write":
            process.note_store_full()
        chance = machine.store_fail * FAILING[operation]
        is_enough = machine.marks.counts["fault:store-error"] >= FAILURES_MAX
        if not chance or is_enough or machine.file_random.random() >= chance:
            return False
        machine.trace.add(machine.now_us, "fails", operation, name)
        machine.marks.hit(f"failed:{operation}")
        process.note_store_failed()
        return True


class _VolumeLocation(VfsLocation):
    def __init__(self, stores: VolumeStores, file: str) -> None:
        super().__init__(stores.volume.directory, file)
        self._stores = stores

    def connect(self) -> sqlite3.Connection:
        return self._stores.watch(super().connect())


class _CrashAwareConnection(Connection):
    """A connection that stops its caller if the process crashed while SQLite ran a statement."""

    volume: Volume
    before: Callable[[str], None]

    def execute(self, sql: str, *parameters: Any) -> sqlite3.Cursor:
        cursor = self.cursor()
        try:
            if self.volume.remains is None:
                self.before(sql)
                cursor.execute(sql, *parameters)
            return cursor
        finally:
            if self.volume.remains is not None:
                cursor.close()  # Not on the way up: no callback runs while something is raised.
                raise PowerLost
