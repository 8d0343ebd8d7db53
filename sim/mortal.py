"""A run store on a disk that is full, hangs or fails, at every level that has whole processes.

applied     a transaction is whole, and not committed
saved       a savepoint is durable, and nobody was told
building    before each commit of a store that is made of chunks, and behind the last
"""

from __future__ import annotations

import sqlite3
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from fusee.testing.process import Process
from fusee.testing.store_disk import StoreDisk, StoreDisks
from fusee.testing.world import World

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.embed.programs import Registry
    from fusee.testing.threads import SimAside

COMMIT_POINTS: Final = ("applied", "saved")
STORE_MARKS: Final = ("fault:store-lost", "fault:store-full", "fault:store-error", "store:hanging")


class WatchedStores(StoreDisks):
    """Tells the process of its machine of all that is written."""

    def __init__(self, machine: StoreWorld) -> None:
        super().__init__()
        self._machine = machine

    def place(self, store_op: int) -> StoreDisk:
        """Return one of the databases."""
        return self._disks.setdefault(store_op, StoreDisk(self._before))

    def _before(self, sql: str) -> None:
        process = self._machine.process
        if process is not None and sql.startswith(("COMMIT", "PRAGMA wal_checkpoint")):
            process.on_store_write(is_saved=sql != "COMMIT")


class StoreWorld(World):
    """A machine whose run store has faults."""

    process: StoreProcess | None

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.stores = WatchedStores(self)
        self.store_fail = 0.0
        """How often the disk fails under a transaction of the run store."""
        self.was_store_hurt = False
        """Whether its disk has ever lost a run store, or failed under one."""

    def _make_process(self, registry: Registry) -> StoreProcess:
        return StoreProcess(self, self.lives, registry)

    def heal(self) -> None:
        """From here on nothing goes wrong, with the store neither."""
        super().heal()
        self.store_fail = 0.0
        if self.process is not None:
            self.process.mend_store()


class StoreProcess(Process):
    """One life on such a machine."""

    world: StoreWorld

    def __init__(self, *args: Any) -> None:
        self.is_store_hanging = False
        """Whether transactions of its run store neither end nor fail."""
        self.is_store_full = False
        self.has_store_failed = False
        self._thread = ""
        """Which of the threads beside the loops is at work."""
        super().__init__(*args)

    def _run_aside(self, work: Callable[[], None], name: str) -> SimAside:
        if name == "fusee-store" and self.is_store_hanging:
            self.world.marks.hit("store:hanging")
            work = partial(self._run_later, work, name)
        return super()._run_aside(partial(self._work_as, work, name), name)

    def _work_as(self, work: Callable[[], None], name: str) -> None:
        self._thread = name
        try:
            work()
        finally:
            self._thread = ""

    def _run_later(self, work: Callable[[], None], name: str) -> None:
        if self.is_alive:  # A thread ends with its process.
            self._run_aside(work, name)

    def on_store_write(self, *, is_saved: bool) -> None:
        """A run store is about to commit, or has flushed: the process may die, the disk fail."""
        if self._thread == "fusee-checkpoints":
            self.point("building")
            return
        self.point("saved" if is_saved else "applied")
        if is_saved or self._thread != "fusee-store":
            return
        world = self.world
        if self.is_store_full:
            world.marks.hit("fault:store-full")
            raise _failure(sqlite3.SQLITE_FULL)
        if world.store_fail and world.random.random() < world.store_fail:
            world.marks.hit("fault:store-error")
            world.was_store_hurt = self.has_store_failed = True
            raise _failure(sqlite3.SQLITE_IOERR)

    def hold_store(self, random: Random, times_us: tuple[int, ...]) -> None:
        """Let the disk under its store hang or be full, for one of these times."""
        self.is_store_full = random.random() < 0.5
        self.is_store_hanging = not self.is_store_full
        self.world.scheduler.after(random.choice(times_us), self.mend_store)

    def mend_store(self) -> None:
        """Let transactions succeed again."""
        self.is_store_full = self.is_store_hanging = False


def _failure(code: int) -> sqlite3.Error:
    error = sqlite3.OperationalError("the disk takes nothing")
    error.sqlite_errorcode = code
    return error
