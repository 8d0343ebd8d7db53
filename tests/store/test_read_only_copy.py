"""A run store is copied whole, also while its engine writes, and nothing of it is touched."""

from __future__ import annotations

import sqlite3
import tempfile
from itertools import count
from threading import Event, Semaphore, Thread
from typing import TYPE_CHECKING

import pytest

from fusee.base.errors import DirectoryRefused
from fusee.store.location import FILE, FileLocation
from fusee.store.read_only_copy import CopyLocation
from fusee.store.validation import open_database, read_state
from sim.store.run_log import GROUP_ID, RunLog
from tests.support.stores import contents
from tests.support.trimmed_directories import files_of
from tests.support.waiting import wait_until

if TYPE_CHECKING:
    from pathlib import Path


def test_what_is_in_the_wal_only_is_copied_too(tmp_path: Path) -> None:
    log = RunLog()
    log.start("a")
    log.seal()
    store = open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)
    store.apply(log.batches)
    before = files_of(tmp_path)

    copy = CopyLocation(tmp_path, FILE).connect()

    assert files_of(tmp_path) == before
    assert contents(copy) == contents(store.connection)
    store.close()


def test_a_copy_leaves_nothing_behind_and_can_be_written(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = RunLog()
    log.start("a")
    store = open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)
    store.apply([log.seal()])
    store.close()
    log.start("b")
    temporary = tmp_path_factory.mktemp("temporary")  # The usual one is everybody's.
    monkeypatch.setattr(tempfile, "tempdir", str(temporary))

    copy = open_database(CopyLocation(tmp_path, FILE), GROUP_ID, base_op=1)
    copy.apply([log.seal()], is_savepoint=True)

    assert list(temporary.iterdir()) == []
    assert read_state(copy.connection).applied_op == 2
    copy.close()


def copied_at_last(directory: Path) -> sqlite3.Connection:
    """Copy a store whose writes will end, though it may change faster than it can be copied."""
    return wait_until(
        lambda: CopyLocation(directory, FILE).connect(), every_s=0, retry_on=DirectoryRefused
    )


def test_a_copy_is_of_one_moment_however_much_is_written_meanwhile(tmp_path: Path) -> None:
    writer = FileLocation(tmp_path).connect()
    writer.executescript(
        "PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 20;"
        "CREATE TABLE cells (place INTEGER PRIMARY KEY, value INTEGER, filling BLOB);"
        "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 299)"
        "INSERT INTO cells SELECT i, 0, zeroblob(3000) FROM n"
    )
    may_write = Semaphore(0)
    ends = Event()

    def write() -> None:
        """Change two cells far apart by as much, again and again: their sum stays."""
        for number in count():
            may_write.acquire()
            if ends.is_set():
                break
            writer.execute(
                "UPDATE cells SET value = value + iif(place < 150, 1, -1) WHERE place IN (?, ?)",
                (number % 150, 299 - number % 150),
            )

    thread = Thread(target=write)
    thread.start()
    try:
        for writes in range(1, 51):
            may_write.release(writes)
            copy = copied_at_last(tmp_path)
            assert copy.execute("PRAGMA integrity_check").fetchone() == ("ok",)
            assert copy.execute("SELECT sum(value) FROM cells").fetchone() == (0,)
            copy.close()
    finally:
        ends.set()
        may_write.release()
        thread.join()
        writer.close()


def test_what_is_no_database_stays_as_it_is(tmp_path: Path) -> None:
    (tmp_path / FILE).write_bytes(b"order,amount\n" * 1000)
    before = files_of(tmp_path)

    with pytest.raises(DirectoryRefused, match="not a database"):
        open_database(CopyLocation(tmp_path, FILE), GROUP_ID, base_op=1)
    with pytest.raises(sqlite3.DatabaseError):
        CopyLocation(tmp_path, FILE).connect()

    assert files_of(tmp_path) == before
