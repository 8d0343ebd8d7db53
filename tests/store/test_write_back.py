"""The store writes its pages back early, so that SQLite's flushes find little to do (RS-35)."""

from __future__ import annotations

import errno
import os
import sys
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from fusee.store import location
from fusee.store.failures import WriteBackFailed, is_flush_failure
from fusee.store.location import PAGE_BYTES, FileLocation
from fusee.store.validation import open_database
from fusee.store.write_back import WriteBack
from sim.store.run_log import GROUP_ID, RunLog

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux flushes ranges")


def at_once(flush):
    flush()
    return True


@pytest.fixture
def database(tmp_path):
    with closing(open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)) as opened:
        yield opened


@pytest.fixture
def save(tmp_path, database):
    log, random, write_back = RunLog(), Random(1), WriteBack(database, FileLocation(tmp_path))

    def add_runs(pace=at_once):
        for _ in range(100):
            log.start(name := random.randbytes(8).hex())
            log.work(name, random.randbytes(8_000))
        log.seal()
        write_back.apply(log.batches[-1:], pace, is_savepoint=True)

    return add_runs


def pages_of(path):
    data = path.read_bytes()
    return {(at, data[at : at + PAGE_BYTES]) for at in range(0, len(data), PAGE_BYTES)}


def test_nearly_all_changed_pages_are_written_back_before_the_flush(tmp_path, save, monkeypatch):
    file, flush_range = tmp_path / "runs.db", location.flush_range
    save()
    clean, wal_ranges = pages_of(file), []

    def record(fd, offset, size_bytes):
        flush_range(fd, offset, size_bytes)
        if os.path.samestat(os.fstat(fd), file.stat()):
            starts = range(offset, offset + size_bytes, PAGE_BYTES)
            clean.update((at, os.pread(fd, PAGE_BYTES, at)) for at in starts)
        else:
            wal_ranges.append(size_bytes)

    monkeypatch.setattr(location, "flush_range", record)
    save()

    assert len(pages_of(file) - clean) <= FileLocation.piece_pages + 2
    assert sum(wal_ranges) > 700_000
    assert max(wal_ranges) < 140_000


@pytest.mark.parametrize("pace", [at_once, lambda flush: False])
def test_each_savepoint_lets_sqlite_restart_its_wal(tmp_path, database, save, pace):
    for _ in range(4):
        save(pace)

    assert database.copied_frames == 0
    assert (tmp_path / "runs.db-wal").stat().st_size < 2_000_000


def test_an_empty_transaction_adds_a_frame_for_sqlite_to_flush(tmp_path, database):
    with closing(FileLocation(tmp_path).connect()) as reader:
        reader.executescript("BEGIN; PRAGMA user_version")
        frames = set()
        for _ in range(3):
            database.apply((), is_savepoint=True)
            frames.add(database.connection.execute("PRAGMA wal_checkpoint").fetchone()[1])

    assert len(frames) == 3


def test_sqlite_keeps_its_lock_on_the_file(tmp_path, save):
    save()

    found = location._descriptors_of(tmp_path / "runs.db")
    assert any("lock:" in Path(f"/proc/self/fdinfo/{fd}").read_text() for fd in found)


def test_an_error_counts_as_a_failed_flush(save, monkeypatch):
    def fail(*_):
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(location, "flush_range", fail)

    with pytest.raises(WriteBackFailed) as raised:
        save()
    assert is_flush_failure(raised.value)
