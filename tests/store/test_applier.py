"""The applier writes batches promptly, in order and in bounded memory, and survives errors."""

from __future__ import annotations

import random
import shutil
import sqlite3
from typing import TYPE_CHECKING, Any

import pytest

from fusee.base.errors import AcknowledgedDataLost, Overloaded, RunStoreDamaged, StorageFull
from fusee.base.limits import STORE_BEHIND_S_MAX, STORE_QUEUE_BYTES_MAX
from fusee.store.applier import (
    MARK_S,
    OLD_WAL_BYTES,
    PACE_S,
    PACE_S_MAX,
    RETRY_S,
    SAVEPOINT_S,
    BatchApplier,
)
from fusee.store.location import FileLocation
from fusee.store.reader import Reader
from fusee.store.validation import open_database
from fusee.testing.world.host_loop import HostLoop
from fusee.testing.world.scheduler import Scheduler
from fusee.testing.world.store_disk import StoreDisk
from fusee.testing.world.threads import SimBackgroundJob
from sim.store.run_log import GROUP_ID, RunLog

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.base.ids import OpNumber
    from fusee.log.batch import Batch

APPLY_US = 1_000


class Kept:
    """A keeper in virtual time, with the log that it is fed from."""

    def __init__(self, database: Any = None, apply_us: int = APPLY_US, place: Any = None) -> None:
        self.scheduler = Scheduler()
        self.disk = place or StoreDisk()
        self.log = RunLog()
        self.saved: list[int] = []
        self.marks: list[int] = []
        self.scrubbed: list[int] = []
        self.reads = 0
        self.is_loading = False
        self.read_error: Exception | None = None
        loop = HostLoop(self.scheduler, pytest.fail, lambda: None)
        opened = open_database(self.disk, GROUP_ID, base_op=0)
        self.keeper = BatchApplier(
            opened if database is None else database(opened),
            Reader(self.disk.connect(), opened.state),
            loop=loop,
            wake=loop.call_soon_threadsafe,
            clock=self,
            start_short_job=lambda work, name: SimBackgroundJob(self.scheduler, apply_us, work),
            read=self.read,
            on_savepoint=lambda op, batch_hash: self.saved.append(op),
            at_mark=lambda state: self.marks.append(state.applied_op),
            scrub=lambda: self.scrubbed.append(self.scheduler.now_us),
            place=place,
        )

    def wall_us(self) -> int:
        return self.scheduler.now_us

    def monotonic_ns(self) -> int:
        return self.scheduler.now_us * 1000

    def read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        self.reads += 1
        if self.read_error is not None:
            raise self.read_error
        return () if self.is_loading else self.log.batches[from_op - 1 : from_op + 1]

    def feed_run(self, name: str, size_bytes: int = 1) -> None:
        self.log.start(name)
        self.log.work(name, b"x" * size_bytes)
        self.keeper.feed([self.log.seal()])

    def run_for(self, seconds: float) -> None:
        end_us = self.scheduler.now_us + int(seconds * 1e6)
        self.scheduler.at(end_us, lambda: None)
        while self.scheduler.now_us < end_us:
            self.scheduler.run_next()


class Failing:
    """A database whose transactions fail as long as `error` is set."""

    def __init__(self, database: Any, error: Exception) -> None:
        self._database = database
        self.error: Exception | None = error
        self.tries = 0

    def apply(self, *args: Any, **options: Any) -> None:
        self.tries += 1
        if self.error is not None:
            raise self.error
        self._database.apply(*args, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._database, name)


def failing(error: Exception) -> Callable[[Any], Any]:
    return lambda database: Failing(database, error)


def test_what_is_fed_is_applied_after_a_moment_in_one_transaction() -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.feed_run("b")
    assert kept.keeper.bytes_behind > 0
    assert kept.keeper.index.applied_op == 0

    kept.run_for(2 * PACE_S)

    assert kept.keeper.index.applied_op == kept.keeper.fed_op == 2
    assert kept.keeper.index.find("b") is not None
    assert kept.keeper.bytes_behind == 0


@pytest.mark.parametrize(("runs", "wait_s"), [(10, PACE_S), (700, 0.7), (2_000, PACE_S_MAX)])
def test_the_more_rows_were_written_the_longer_the_next_batches_gather(
    runs: int, wait_s: float
) -> None:
    """RS-26."""
    kept = Kept()
    for number in range(runs):
        kept.feed_run(f"run-{number}")
    kept.run_for(2 * PACE_S)

    for name, gathered_s in (("after many", wait_s), ("after one", PACE_S)):
        kept.feed_run(name)
        kept.run_for(0.9 * gathered_s)
        assert kept.keeper.index.find(name) is None
        kept.run_for(0.2 * gathered_s)
        assert kept.keeper.index.find(name) is not None


def test_who_waits_for_a_batch_does_not_wait_for_the_pace() -> None:
    kept = Kept()
    kept.feed_run("a")
    heard: list[BaseException | None] = []

    kept.keeper.when_applied(1, heard.append)
    kept.run_for(PACE_S / 4)

    assert heard == [None]


def test_damage_is_looked_for_behind_transactions_that_nobody_waits_for() -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.keeper.when_applied(1, lambda error: None)
    kept.run_for(PACE_S)
    assert kept.scrubbed == []

    kept.feed_run("b")
    kept.run_for(2 * PACE_S)
    kept.feed_run("c")
    kept.keeper.close()

    assert len(kept.scrubbed) == 1


def test_a_savepoint_comes_some_time_after_the_last_batch() -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.run_for(1)
    assert kept.saved == []

    kept.run_for(2 * SAVEPOINT_S)

    assert kept.saved == [1]


def test_the_wal_stays_short_while_processes_die_before_their_savepoints(tmp_path):
    log, payload = RunLog(), random.Random(0).randbytes(OLD_WAL_BYTES // 8)
    (tmp_path / "0").mkdir()
    for life in range(12):
        kept = Kept(place=FileLocation(tmp_path / f"{life}"))
        for number in range(3):
            log.start(f"{life}-{number}")
            log.work(f"{life}-{number}", payload)
            kept.keeper.feed([log.seal()])
            kept.run_for(SAVEPOINT_S / 5)

        assert kept.keeper.index.applied_op == 3 * (life + 1)
        assert len(kept.saved) <= min(life, 1)
        shutil.copytree(tmp_path / f"{life}", tmp_path / f"{life + 1}")  # As a kill leaves it.
        kept.keeper.close()

    assert (tmp_path / "12" / "runs.db-wal").stat().st_size < 2 * OLD_WAL_BYTES


@pytest.mark.parametrize("is_busy", [False, True])
def test_who_waits_for_a_mark_that_does_not_come_gets_a_checkpoint(is_busy: bool) -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.run_for(1)

    assert [kept.keeper.await_mark() for _ in range(2)] == [True, False]
    for number in range(5):
        assert kept.marks == []
        if is_busy:
            kept.feed_run(f"{number}")
        kept.run_for(MARK_S / 4.5)

    assert len(kept.marks) == 1
    assert kept.saved == kept.marks
    assert kept.keeper.await_mark()


def test_a_mark_that_comes_in_time_is_all_that_is_waited_for() -> None:
    kept = Kept()
    kept.keeper.await_mark()
    kept.keeper.feed([kept.log.mark()])
    kept.run_for(2 * MARK_S)

    assert kept.marks == [1]


def test_a_mark_is_a_savepoint_and_ends_its_transaction() -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.keeper.feed([kept.log.mark()])
    kept.feed_run("b")

    kept.run_for(1)

    assert kept.saved == [2]
    assert kept.keeper.index.applied_op == 3


def test_what_finds_no_room_in_the_queue_is_read_from_the_log() -> None:
    kept = Kept()
    for n in range(9):
        kept.feed_run(f"{n}", STORE_QUEUE_BYTES_MAX // 8)

    kept.run_for(10)

    assert kept.reads > 0
    assert kept.keeper.index.applied_op == 9
    assert kept.keeper.bytes_behind == 0
    kept.feed_run("last")
    kept.run_for(1)
    assert kept.keeper.index.applied_op == 10


def test_what_is_read_from_the_log_has_gathered_long_enough() -> None:
    kept = Kept()
    for n in range(12):
        kept.feed_run(f"{n}", STORE_QUEUE_BYTES_MAX // 8)

    kept.run_for(PACE_S / 2)

    assert kept.keeper.index.applied_op == 12


def test_a_log_that_has_to_load_is_asked_again_soon_but_not_all_the_time() -> None:
    kept = Kept()
    kept.is_loading = True
    for n in range(8):
        kept.feed_run(f"{n}", STORE_QUEUE_BYTES_MAX // 8)
    kept.keeper.when_applied(8, lambda error: None)
    kept.run_for(PACE_S)
    assert 0 < kept.reads < 10

    kept.is_loading = False
    kept.run_for(PACE_S / 2)

    assert kept.keeper.index.applied_op == 8


def test_nothing_gathers_while_new_work_waits_for_the_store() -> None:
    slow_s = STORE_BEHIND_S_MAX + 1
    kept = Kept(apply_us=int(slow_s * 1e6))
    kept.feed_run("a")
    kept.run_for(1.5 * PACE_S)
    kept.feed_run("b")

    kept.run_for(2 * slow_s)

    assert not kept.keeper.is_behind


@pytest.mark.parametrize("error", [OSError(24, "Too many open files"), AcknowledgedDataLost("")])
def test_a_log_that_cannot_be_read_for_a_while_is_read_later(error: Exception) -> None:
    kept = Kept()
    kept.read_error = error
    for n in range(9):
        kept.feed_run(f"{n}", STORE_QUEUE_BYTES_MAX // 8)
    kept.run_for(10)
    assert 0 < kept.keeper.index.applied_op < 9

    kept.read_error = None
    kept.run_for(3)

    assert kept.keeper.index.applied_op == 9
    assert kept.keeper.failure is None


def test_a_store_that_keeps_up_is_not_behind_however_long_the_load_lasts() -> None:
    kept = Kept(apply_us=300_000)
    was_behind: list[bool] = []

    for n in range(int(STORE_BEHIND_S_MAX * 2 / 0.2)):
        kept.feed_run(f"{n}")  # So something has come whenever a transaction ends.
        kept.run_for(0.2)
        was_behind.append(kept.keeper.is_behind)

    assert kept.keeper.bytes_behind > 0
    assert not any(was_behind)


def test_a_store_that_had_nothing_to_do_for_long_is_not_behind_with_the_next_batch() -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.run_for(STORE_BEHIND_S_MAX * 2)

    kept.feed_run("b")

    assert kept.keeper.bytes_behind > 0
    assert not kept.keeper.is_behind


def test_a_full_disk_is_told_once_and_tried_again(caplog: pytest.LogCaptureFixture) -> None:
    kept = Kept(failing(sqlite3.OperationalError("database or disk is full")))
    database = kept.keeper._database
    kept.feed_run("a")
    kept.run_for(STORE_BEHIND_S_MAX + 1)
    assert kept.keeper.is_behind
    assert database.tries > 5
    assert len(caplog.records) == 1
    assert "disk is full" in caplog.text

    database.error = None
    kept.run_for(2)

    assert not kept.keeper.is_behind
    assert kept.keeper.index.applied_op == 1


def test_a_damaged_store_is_left_alone_and_who_waits_is_told() -> None:
    kept = Kept(failing(sqlite3.DatabaseError("database disk image is malformed")))
    kept.feed_run("a")
    heard: list[BaseException | None] = []
    kept.keeper.when_applied(1, heard.append)

    kept.run_for(5)
    kept.keeper.when_applied(1, heard.append)

    assert [type(error) for error in heard] == [RunStoreDamaged] * 2
    assert kept.keeper._database.tries == 1


def test_after_a_failed_flush_no_savepoint_is_believed() -> None:
    error = sqlite3.OperationalError("disk I/O error")
    error.sqlite_errorcode = sqlite3.SQLITE_IOERR_FSYNC
    kept = Kept(failing(error))
    kept.feed_run("a")
    kept.run_for(1)
    kept.keeper._database.error = None

    kept.run_for(2 * SAVEPOINT_S)
    kept.keeper.close()

    assert kept.saved == []
    assert isinstance(kept.keeper.failure, RunStoreDamaged)


def test_closing_applies_the_rest_and_makes_it_durable() -> None:
    kept = Kept()
    kept.feed_run("a")
    kept.run_for(PACE_S + APPLY_US / 2e6)  # Its transaction is under way.
    kept.feed_run("b")

    kept.keeper.close()

    assert kept.saved == [2]
    kept.disk.crash(lambda images: images[0])
    assert open_database(kept.disk, GROUP_ID, base_op=0).state.applied_op == 2


def test_the_writer_of_a_store_that_is_replaced_is_not_waited_for_and_tells_nobody() -> None:
    kept = Kept(apply_us=60_000_000)
    kept.feed_run("a")
    kept.keeper.feed([kept.log.mark()])
    kept.run_for(2 * PACE_S)

    kept.keeper.close(is_replaced=True)
    kept.run_for(60)

    assert kept.keeper.failure is None
    assert kept.marks == kept.saved == kept.scrubbed == []


@pytest.mark.parametrize(
    ("error", "told"),
    [
        (sqlite3.OperationalError("database or disk is full"), StorageFull),
        (MemoryError(), Overloaded),
    ],
)
def test_who_waits_hears_of_a_failure_that_has_come_twice(error: Exception, told: type) -> None:
    kept = Kept(failing(error))
    kept.feed_run("a")
    heard: list[BaseException | None] = []

    kept.keeper.when_applied(1, heard.append)
    kept.run_for(RETRY_S / 2)
    assert heard == []
    kept.run_for(RETRY_S)

    assert [type(one) for one in heard] == [told]
