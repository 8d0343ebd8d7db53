"""Closed runs are deleted at marks with all their rows; ordinals are never reused (RS-9)."""

from __future__ import annotations

import sqlite3

import pytest

from fusee.base.limits import ATTRIBUTE_BYTES_MAX, MIB
from fusee.engine.projection.retention import MARK_US_MIN, MORE_US, next_mark_us
from fusee.record.attributes import Attribute, AttributeKind
from fusee.store.location import MemoryLocation
from fusee.store.reader import Reader
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, T0, RunLog, request_of

HOUR_US = 3_600_000_000


@pytest.fixture
def log() -> RunLog:
    return RunLog()


def follow(log: RunLog) -> Reader:
    place = MemoryLocation()
    database = open_database(place, GROUP_ID, base_op=0)
    database.apply(log.batches)
    return Reader(place.connect(), database.state)


def test_a_run_goes_at_the_first_mark_after_its_time(log: RunLog) -> None:
    log.start("a", retention_s=3600)
    log.work("a", b"x" * 5000)
    log.close("a")
    log.now_us += HOUR_US - 1
    log.mark()
    assert follow(log).find("a") is not None
    assert follow(log).first_expiry_us() == T0 + HOUR_US

    log.now_us += 1
    log.mark()
    index = follow(log)

    assert index.find("a") is index.find("a", 1) is None
    assert index.ordinal_of("a", request_of("a", 1)) is None
    assert index.last_ordinal("a") == 1
    assert index.first_expiry_us() is None


def test_time_alone_deletes_nothing(log: RunLog) -> None:
    log.start("a", retention_s=3600)
    log.close("a")
    log.now_us += 2 * HOUR_US
    log.seal()

    assert follow(log).find("a") is not None


def test_open_runs_and_those_kept_for_ever_stay(log: RunLog) -> None:
    log.start("open", retention_s=1)
    log.start("kept", retention_s=0)
    log.close("kept")
    log.now_us += 1000 * HOUR_US
    log.mark()

    index = follow(log)

    assert index.find("open") is not None
    assert index.find("kept") is not None


def test_an_id_goes_on_behind_the_last_ordinal_it_had(log: RunLog) -> None:
    for _ in range(3):
        log.start("a", retention_s=3600)
        log.close("a")
    log.now_us += HOUR_US
    log.mark()
    assert follow(log).last_ordinal("a") == 3

    log.start("a")
    log.seal()
    index = follow(log)

    assert index.last_ordinal("a") == 4
    run = index.find("a")
    assert run is not None
    assert run.journal == log.runs["a", 4].journal


def test_an_older_run_that_is_kept_longer_is_not_taken_for_the_newest(log: RunLog) -> None:
    log.start("a", retention_s=36_000)
    log.close("a")
    log.start("a", retention_s=3600)
    log.close("a")
    log.now_us += HOUR_US
    log.mark()

    index = follow(log)

    assert index.find("a") is None
    assert index.find("a", 1) is not None
    assert index.last_ordinal("a") == 2


def test_a_run_stays_until_the_next_one_has_what_it_left(log: RunLog) -> None:
    for name in ("inherits", "ends", "waits"):
        log.start(name, retention_s=3600)
        log.continue_run(name, unread=3)
    log.start("left nothing", retention_s=3600)
    log.continue_run("left nothing")
    log.now_us += 2 * HOUR_US
    log.mark()
    index = follow(log)
    assert [run.workflow_id for _, run in index.page(0, 9) if run.ordinal == 1] == [
        *("ends", "inherits", "waits"),
    ]
    assert index.first_expiry_us() is None

    log.inherit("inherits")
    log.close("ends")
    log.mark()
    index = follow(log)

    assert [run.workflow_id for _, run in index.page(0, 9) if run.ordinal == 1] == ["waits"]


@pytest.mark.slow
def test_runs_with_many_attributes_are_woken_and_deleted_a_few_at_a_time(log: RunLog) -> None:
    place = MemoryLocation()
    database = open_database(place, GROUP_ID, base_op=0)
    # SQLite takes no text over 1 GB, which 20,000 runs with 64 attributes of 2 KiB are.
    database.connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, 15 * MIB)
    much = {f"k{n}": Attribute(AttributeKind.TEXT, "x" * ATTRIBUTE_BYTES_MAX) for n in range(6)}
    names = [f"r{n}" for n in range(2 * ROWS_AT_ONCE_MAX)]
    for first in range(0, len(names), 200):
        for name in names[first : first + 200]:
            log.start(name, retention_s=3600)
            log.describe(name, much)
        database.apply([log.seal()])
    for name in names:
        log.describe(name, {"k0": None})
        log.close(name)
    log.now_us += HOUR_US

    database.apply([log.seal(), log.mark()])

    assert Reader(place.connect(), database.state).page(0, 9) == []


def test_a_store_without_runs_has_the_content_of_none_but_for_their_ids(log: RunLog) -> None:
    other = RunLog()
    for each, payload in ((log, b"one"), (other, b"another")):
        each.start("a", retention_s=3600)
        each.work("a", payload)
        each.close("a")
        each.now_us += HOUR_US
        each.mark()

    assert follow(log).state.content == follow(other).state.content != bytes(32)


def test_marks_are_wanted_when_a_run_is_over_and_not_all_the_time() -> None:
    assert next_mark_us(None, T0) is None
    assert next_mark_us(T0 + HOUR_US, T0) == T0 + HOUR_US
    assert next_mark_us(T0 + 1, T0) == T0 + MARK_US_MIN


def test_a_mark_that_could_not_take_all_is_followed_soon() -> None:
    assert next_mark_us(T0, T0) == next_mark_us(T0 - HOUR_US, T0) == T0 + MORE_US < T0 + MARK_US_MIN


def test_the_end_of_a_deleted_run_is_known_until_an_older_release_deletes_another(log):
    log.start("a", retention_s=1)
    log.close("a")
    ended_us = log.now_us
    log.now_us += HOUR_US
    log.mark()
    database = open_database(place := MemoryLocation(), GROUP_ID, base_op=0)
    database.apply(log.batches)
    reader = Reader(place.connect(), database.state)

    assert 0 <= reader.deleted_end_us("a", 1) - ended_us <= 1_000_000
    assert (reader.deleted_end_us("a", 2), reader.deleted_end_us("b", 1)) == (0, 0)

    database.connection.execute("UPDATE gone SET ended = ended - (1 << 30)")  # A flipped bit.
    assert reader.deleted_end_us("a", 1) == 0
    database.connection.execute("UPDATE gone SET ended = ended + (1 << 30)")
    columns = "id_hash, ordinal, checksum"
    database.connection.execute(f"REPLACE INTO gone ({columns}) SELECT {columns} FROM gone")
    assert reader.deleted_end_us("a", 1) == 0
