"""A run store on a disk that fills up, hangs or fails, for the full and cluster levels.

Its crash points:

applied     a transaction is complete, but not committed
saved       a savepoint is durable, but not reported
building    before each commit of a store that is built from chunks, and after the last
"""

from __future__ import annotations

import sqlite3
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from fusee.base.errors import DirectoryRefused, RunStoreDamaged
from fusee.testing.world.process import Process
from fusee.testing.world.seeds import stream
from fusee.testing.world.store_disk import StoreDisk, StoreDisks
from fusee.testing.world.world import World
from sim.files.stores import VolumeStores

if TYPE_CHECKING:
    from collections.abc import Callable, Generator
    from random import Random

    from fusee.sdk.registry import Registry
    from fusee.testing.world.process import Answer
    from fusee.testing.world.threads import SimBackgroundJob

CALL_AGAIN_S: Final = 0.1
COMMIT_POINTS: Final = ("applied", "saved")
STORE_MARKS: Final = ("fault:store-lost", "fault:store-full", "fault:store-error", "store:hanging")


class WatchedStores(StoreDisks):
    """Reports every write of a run store to the machine's current process."""

    def __init__(self, machine: StoreWorld) -> None:
        super().__init__()
        self._machine = machine

    def place(self, store_op: int) -> StoreDisk:
        """Return one of the databases."""
        return self._disks.setdefault(store_op, StoreDisk(self._before))

    def _before(self, sql: str) -> None:
        machine = self._machine
        machine.on_statement(sql)
        if sql == "COMMIT" and machine.process is not None:
            machine.process.fail_commit()


class StoreWorld(World):
    """A machine whose run store has faults."""

    process: StoreProcess | None

    def __init__(self, *args: Any, is_on_files: bool = False, **options: Any) -> None:
        """`is_on_files` puts the faults below SQLite (`sim.files.stores`)."""
        super().__init__(*args, **options)
        self.is_on_files = is_on_files
        self.file_random = stream(self.seed, "files")
        self.is_inspected = False
        """Whether it is a checker that reads: for that nothing fails."""
        self._on_files: list[VolumeStores] = []
        self.stores = self.blank_stores()
        self.store_fail = 0.0
        """How often the disk fails under a transaction of the run store."""
        self.was_store_hurt = False
        """Whether its disk has ever lost a run store, or failed under one."""

    def blank_stores(self) -> Any:
        """Return a disk without a store, for this machine."""
        if not self.is_on_files:
            return self._blank_memory()
        self._on_files.append(VolumeStores(self))
        return self._on_files[-1]

    def _blank_memory(self) -> WatchedStores:
        return WatchedStores(self)

    def _make_process(self, registry: Registry) -> StoreProcess:
        return StoreProcess(self, self.lives, registry)

    def point(self, name: str) -> None:
        """Let its process pass a point, if there is one."""
        if self.process is not None:
            self.process.point(name)

    def on_statement(self, sql: str) -> None:
        """A run store is about to carry out a statement."""
        if self.process is not None and sql.startswith(("COMMIT", "PRAGMA wal_checkpoint")):
            self.process.pass_store_point(is_saved=sql != "COMMIT")

    @contextmanager
    def inspection(self) -> Generator[None]:
        """Let checkers read its store; they give up on one that nobody may read (RS-30)."""
        outer, self.is_inspected = self.is_inspected, True
        try:
            yield
        except RunStoreDamaged:
            if self.process is None or not self.process.has_flush_failed:
                raise
        finally:
            self.is_inspected = outer

    def on_open(self, process: Process) -> None:
        """A life serves."""
        with self.inspection():
            super().on_open(process)

    async def attempt(self, make: Any, seen: Any) -> Answer | None:
        """Call the engine; who hears of a file that has failed knows nothing, and calls again."""

        def heard(process: Process, value: Any, error: BaseException | None) -> None:
            if not self._is_of_a_bad_file(error):
                seen(process, value, error)

        answer = await super().attempt(make, heard)
        if answer is None or not self._is_of_a_bad_file(answer[1]):
            return answer
        self.marks.hit("refusal:RunStoreDamaged")
        await self.sleep(CALL_AGAIN_S)
        return None

    def _is_of_a_bad_file(self, error: BaseException | None) -> bool:
        has_cause = self.is_on_files and "fault:store-error" in self.marks.counts
        return has_cause and isinstance(error, RunStoreDamaged)

    def dismantle(self) -> None:
        """Let go of everything, files too."""
        super().dismantle()
        while self._on_files:
            self._on_files.pop().dismantle()

    def heal(self) -> None:
        """From here on nothing goes wrong, with the store neither."""
        super().heal()
        self.store_fail = 0.0
        if self.process is not None:
            self.process.mend_store()


class StoreProcess(Process):
    """One process on a machine whose run store has faults."""

    world: StoreWorld

    def __init__(self, *args: Any) -> None:
        self.is_store_hanging = False
        """Whether transactions of its run store neither end nor fail."""
        self.is_store_full = False
        self.has_store_failed = self.was_store_full = False
        self._thread = ""
        """Which of the threads beside the loops is at work."""
        super().__init__(*args)
        if isinstance(stores := self.world.stores, VolumeStores):
            stores.begin()

    def _iterated(self) -> None:
        with self.world.inspection():
            super()._iterated()

    @property
    def has_flush_failed(self) -> bool:
        """Whether one has, under the store that its engine has now."""
        feeder = self.engine.runtime.feeder
        return self.has_store_failed and feeder is not None and feeder.store.index.has_flush_failed

    @property
    def _has_closed_connection(self) -> bool:
        runtime = self.engine._state.runtime  # An opening that fails closes its store too.
        feeder = None if runtime is None else runtime.feeder
        return feeder is not None and getattr(feeder.store._database.connection, "is_closed", False)

    def may_end_by(self, error: BaseException) -> bool:
        """Whether an engine may stop, or not open, for this: its files have failed it."""
        cause = error.__cause__ if isinstance(error, DirectoryRefused) else error
        is_of_store = isinstance(cause, RunStoreDamaged | sqlite3.Error)
        has_cause = self.world.is_on_files and (self.has_store_failed or self.was_store_full)
        if is_of_store and has_cause:
            self.world.marks.hit("store:stops" if self.has_opened else "store:does-not-open")
            return True
        return super().may_end_by(error)

    def _start_short_job(self, work: Callable[[], None], name: str) -> SimBackgroundJob:
        if name == "fusee-store" and self.is_store_hanging:
            self.world.marks.hit("store:hanging")
            work = partial(self._run_later, work, name)
        return super()._start_short_job(partial(self._work_as, work, name), name)

    def _work_as(self, work: Callable[[], None], name: str) -> None:
        if name == "fusee-store" and self._has_closed_connection:
            return  # It has hung until the end. Only here do the readers close its connection.
        self._thread = name
        try:
            work()
        finally:
            self._thread = ""

    def _run_later(self, work: Callable[[], None], name: str) -> None:
        if self.is_alive:  # A thread ends with its process.
            self._start_short_job(work, name)

    def pass_store_point(self, *, is_saved: bool) -> None:
        """A run store is about to commit, or has flushed: the process may die."""
        if self._thread == "fusee-checkpoints":
            self.point("building")
        else:
            self.point("saved" if is_saved else "applied")

    def fail_commit(self) -> None:
        """Raise what SQLite would, if the disk takes no transaction now."""
        if self._thread != "fusee-store":
            return
        world = self.world
        if self.is_store_full:
            self.note_store_full()
            raise _failure(sqlite3.SQLITE_FULL)
        if world.store_fail and world.random.random() < world.store_fail:
            self.note_store_failed()
            raise _failure(sqlite3.SQLITE_IOERR)

    def note_store_full(self) -> None:
        """A write has met a full disk."""
        self.world.marks.hit("fault:store-full")
        self.was_store_full = True

    def note_store_failed(self) -> None:
        """The disk has failed under its store."""
        self.world.marks.hit("fault:store-error")
        self.world.was_store_hurt = self.has_store_failed = True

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
