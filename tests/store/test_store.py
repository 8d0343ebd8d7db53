"""What a run store returns is what the log said."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

import pytest

from fusee.base.limits import SHARD_COUNT
from fusee.engine.runs.run_index import Due
from fusee.engine.runs.run_table import RunTable
from fusee.record.kinds import OpKind, Scheduled, Status
from fusee.store.location import FILE, FileLocation, MemoryLocation
from fusee.store.reader import Reader
from fusee.store.rows import ENOUGH_BYTES
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, T0, RunLog, request_of

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from fusee.store.location import DatabaseLocation


@pytest.fixture(params=["file", "memory"])
def place(request: pytest.FixtureRequest, tmp_path: Path) -> DatabaseLocation:
    return FileLocation(tmp_path) if request.param == "file" else MemoryLocation()


@pytest.fixture
def log() -> RunLog:
    return RunLog()


class Store:
    """A database and its reader, brought up to date by hand."""

    def __init__(self, place: DatabaseLocation) -> None:
        self.database = open_database(place, GROUP_ID, base_op=0)
        self.index = Reader(place.connect(), self.database.state)

    def follow(self, log: RunLog) -> Reader:
        self.database.apply(log.batches[self.database.state.applied_op :])
        self.index.state = self.database.state
        return self.index


@pytest.fixture
def store(place: DatabaseLocation) -> Iterator[Store]:
    store = Store(place)
    yield store
    store.index.close()
    store.database.close()


def test_a_run_is_found_with_its_whole_journal(store: Store, log: RunLog) -> None:
    log.start("a")
    log.work("a", b"\x00\xff\x00")
    log.seal()
    store.follow(log)
    log.work("a", b"x" * 5000)
    log.seal()
    store.follow(log)
    log.work("a")
    log.close("a")
    log.seal()

    run = store.follow(log).find("a")

    assert run is not None
    assert (run.workflow_id, run.ordinal, run.workflow) == ("a", 1, "checkout")
    assert run.closed_status == Status.COMPLETED
    assert run.journal == log.runs["a", 1].journal


def test_each_run_of_an_id_is_found_by_its_ordinal_and_by_its_request(
    store: Store, log: RunLog
) -> None:
    for _ in range(3):
        log.start("a")
        log.close("a")
    log.seal()

    index = store.follow(log)

    assert index.last_ordinal("a") == 3
    assert index.last_ordinal("b") == 0
    newest, second = index.find("a"), index.find("a", 2)
    assert newest is not None
    assert second is not None
    assert (newest.ordinal, second.ordinal) == (3, 2)
    assert index.find("a", 4) is index.find("b") is None
    assert index.ordinal_of("a", request_of("a", 2)) == 2
    assert index.ordinal_of("a", request_of("b", 2)) is None


def test_parked_runs_come_in_order_of_due_time_and_a_page_at_a_time(
    store: Store, log: RunLog
) -> None:
    for n in range(50):
        log.start(f"{n}")
        log.park(f"{n}", T0 + n % 3)
    log.start("without a timer")
    log.park("without a timer")
    log.seal()
    index = store.follow(log)

    found: list[Due] = []
    while page := index.due(found[-1] if found else None, T0 + 1, 7):
        found += page

    assert len(found) == 34
    assert found == sorted(found)
    assert index.awake(0, 100) == []


def test_a_parked_run_that_got_a_signal_is_awake(store: Store, log: RunLog) -> None:
    for name in "abc":
        log.start(name)
        log.park(name, T0)
    log.seal()
    store.follow(log)
    log.work("b")
    log.seal()

    index = store.follow(log)

    assert index.awake(0, 10) == [(2, "b", 1)]
    assert {due.workflow_id for due in index.due(None, T0, 10)} == {"a", "c"}
    assert (index.open_count, index.last_number) == (3, 3)


def test_runs_are_numbered_as_they_began(store: Store, log: RunLog) -> None:
    log.start("late")
    log.now_us -= 1
    log.start("early")
    log.seal()

    page = store.follow(log).page(0, 10)

    assert [(number, run.workflow_id) for number, run in page] == [(1, "early"), (2, "late")]


def test_large_runs_come_a_few_at_a_time_and_all_of_them(store: Store, log: RunLog) -> None:
    for name in "abcd":
        log.start(name)
        log.work(name, b"x" * (ENOUGH_BYTES // 2))
        log.seal()
    index = store.follow(log)

    assert [number for number, _ in index.page(0, 100)] == [1, 2]
    assert [run.workflow_id for run in RunTable(SHARD_COUNT, index).all()] == [*"abcd"]


def test_a_parked_run_costs_at_most_380_bytes_on_disk(tmp_path: Path, log: RunLog) -> None:
    runs, month_us = 4000, 30 * 86_400_000_000
    empty = Store(FileLocation(tmp_path))
    empty.index.close()
    empty.database.close()
    empty_bytes = (tmp_path / FILE).stat().st_size
    store = Store(FileLocation(tmp_path))
    random = Random("ids")
    ids = [f"order-{random.randrange(10**12):012}" for _ in range(runs)]
    for start in range(0, runs, 500):
        names = ids[start : start + 500]
        for name in names:
            log.start(name)
        log.seal()
        store.follow(log)
        for name in names:
            due_us = log.now_us + month_us
            log.add(name, Scheduled(1, OpKind.SLEEP, "", log.now_us, b"", due_us))
            log.park(name, due_us)
        log.seal()
        store.follow(log)

    store.index.close()
    store.database.close()

    assert ((tmp_path / FILE).stat().st_size - empty_bytes) / runs < 380
