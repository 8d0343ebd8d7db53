"""A run store that survives crashes, fed from a log that is trimmed to what the store has saved.

The log is never lost here. The question is what the store may forget, and what it must keep.
"""

from __future__ import annotations

import logging
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from fusee.base.errors import DirectoryRefused
from fusee.base.limits import STORE_QUEUE_BYTES_MAX
from fusee.store.applier import BatchApplier
from fusee.store.reader import Reader
from fusee.store.validation import doubt, open_database
from fusee.testing.world.host_loop import HostLoop
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.scheduler import Scheduler
from fusee.testing.world.store_disk import StoreDisk
from fusee.testing.world.threads import SimBackgroundJob
from sim.store.run_log import GROUP_ID, RunLog
from sim.store.store_checker import leftovers, too_new, unfindable, untrue

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Sequence

    from fusee.base.ids import OpNumber
    from fusee.engine.projection.fold import StoreState
    from fusee.log.batch import Batch
    from fusee.store.database import Database
    from fusee.store.location import DatabaseLocation
    from fusee.testing.world.store_disk import ChooseImage

APPLY_US = 2_000
SETTLE_S = 120


class Violation(AssertionError):
    """The store gave a wrong answer, or cannot be opened."""


class Countdown:
    """A store fault that lets a given number of statements succeed, and fails the rest."""

    def __init__(self, left: int, error: BaseException) -> None:
        self._left = left
        self._error = error

    def __call__(self, statement: str) -> None:
        """Take a statement, or raise."""
        if statement == "ROLLBACK":
            return
        self._left -= 1
        if self._left < 0:
            raise self._error


class StoreUnderTest:
    """One store and one log, used by successive processes. `time` is in microseconds."""

    disk: DatabaseLocation

    def __init__(self, queue_bytes_max: int) -> None:
        self._queue_bytes_max = queue_bytes_max
        self.log = RunLog()
        self.base_op = 0
        """The log has let go of the batches up to here."""
        self.lives = 0

    # ------------------------------------------------------------ lives

    def open(self) -> None:
        """Begin a life: the store goes on from where the disk has it."""
        self.lives += 1
        self.scheduler = Scheduler()
        self._loop = HostLoop(self.scheduler, self._on_error, lambda: None)
        database = self._open_database(self.disk)
        self.keeper = BatchApplier(
            database,
            Reader(self.disk.connect(), database.state, self.disk.mark_damaged),
            loop=self._loop,
            wake=self._loop.call_soon_threadsafe,
            clock=self,
            start_short_job=lambda work, name: SimBackgroundJob(self.scheduler, APPLY_US, work),
            read=self._read,
            on_savepoint=self._trim_log,
            at_mark=self._at_mark,
            place=self.disk,
        )
        self.keeper.queue_bytes_max = self._queue_bytes_max
        self.keeper.feed(self.log.batches[database.state.applied_op :])

    def _open_database(self, place: DatabaseLocation) -> Database:
        """Open a store that must go on where the log begins, or later."""
        try:
            database = open_database(place, GROUP_ID, base_op=self.base_op)
        except DirectoryRefused as error:
            raise Violation(str(error)) from error
        op = database.state.applied_op
        if op < self.base_op:
            raise Violation(f"the store is at batch {op}, the log begins behind {self.base_op}")
        if why := doubt(database.state, self.log.batches[op - 1].hash if op else None):
            raise Violation(why)
        return database

    def heal(self) -> None:
        """From here on nothing goes wrong."""
        raise NotImplementedError

    def _trim_log(self, op: OpNumber, batch_hash: bytes) -> None:
        """RS-5: the store has made this durable, so the log need not keep it."""
        self.base_op = op

    def _at_mark(self, state: StoreState) -> None:
        """The store stands at a mark of the log."""

    def _read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        assert from_op > self.base_op, "the log has been trimmed past it"
        return self.log.batches[from_op - 1 : from_op + 3]

    def _on_error(self, context: dict[str, Any]) -> None:
        raise Violation(f"{context.get('message')}: {context.get('exception')!r}")

    # ------------------------------------------------------------ time

    def wall_us(self) -> int:
        """Return the time of day."""
        return self.scheduler.now_us

    def monotonic_ns(self) -> int:
        """Return the time of this life."""
        return self.scheduler.now_us * 1000

    def run_for(self, time_us: int) -> None:
        """Let time pass."""
        end_us = self.scheduler.now_us + time_us
        self.scheduler.at(end_us, lambda: None)
        with quietly():
            while self.scheduler.now_us < end_us:
                self.scheduler.run_next()

    def commit(self, *, is_mark: bool = False) -> None:
        """Write what was added to the log, and feed the store with it."""
        if is_mark:
            self.log.mark()
        else:
            self.log.seal()
        self.keeper.feed(self.log.batches[self.keeper.fed_op :])

    # ------------------------------------------------------------ what must hold

    def settle(self) -> None:
        """Let the store catch up with the log."""
        self.heal()
        for _ in range(SETTLE_S):
            if self.keeper.index.applied_op == len(self.log.batches):
                return
            self.run_for(1_000_000)
        raise Stuck(f"the store stays behind: {self.keeper.failure!r}")

    def check(self) -> None:
        """Compare the store with what is true. Raises `Violation`."""
        self.commit()
        self.settle()
        connection = self.disk.connect()
        for wrong in (
            *untrue(self.keeper.index, self.log),
            *unfindable(connection, self.log),
            *leftovers(connection),
            *too_new(connection, self.log),
        ):
            raise Violation(wrong)
        # RS-4: how it came to be leaves no trace.
        anew = open_database(StoreDisk(), GROUP_ID, base_op=0)
        anew.apply(self.log.batches)
        if anew.state != self.keeper.index.state:
            raise Violation("a store that is built at once has another content")


class StoreWorld(StoreUnderTest):
    """A store whose disk keeps SQLite's guarantees. Faults occur between statements."""

    disk: StoreDisk

    def __init__(self, queue_bytes_max: int = STORE_QUEUE_BYTES_MAX) -> None:
        super().__init__(queue_bytes_max)
        self.disk = StoreDisk(self._before)
        self.fault: Callable[[str], None] | None = None
        """Told each statement of the store; may raise."""
        self.open()

    def heal(self) -> None:
        """Let all statements pass."""
        self.fault = None

    def crash(self, choose: ChooseImage) -> None:
        """End a life at once, and begin another."""
        self.heal()
        self._loop.halt()
        self.disk.crash(choose)
        self.open()

    def close(self) -> None:
        """End a life in order, and begin another."""
        self.heal()
        with quietly():
            self.keeper.close()
        self.disk.close()
        self.open()

    def _before(self, statement: str) -> None:
        if self.fault is not None:
            self.fault(statement)


@contextmanager
def quietly() -> Generator[None]:
    """A store that fails says so in the log, which nobody reads here."""
    logger = logging.getLogger("fusee")
    before, logger.disabled = logger.disabled, True
    try:
        yield
    finally:
        logger.disabled = before
