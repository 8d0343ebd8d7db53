"""On macOS only F_FULLFSYNC is durable, so the run store asks for it wherever it flushes."""

from __future__ import annotations

import errno
import os
import shutil
import sys
from contextlib import closing

import pytest

from fusee.store.location import FILE, FileLocation
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, RunLog

fcntl = pytest.importorskip("fcntl", reason="Windows has no directories of Fusee")
F_FULLFSYNC = 51
WAL = f"{FILE}-wal"


class MacOS:
    """Stands in for the system call of macOS, and records the inodes that it is given."""

    def __init__(self):
        self.flushed = []
        self.error = None

    def fcntl(self, fd, command):
        assert command == F_FULLFSYNC
        if self.error is not None:
            raise self.error
        self.flushed.append(os.fstat(fd).st_ino)


@pytest.fixture
def macos(monkeypatch):
    system = MacOS()
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", system.fcntl)
    return system


@pytest.fixture
def database(tmp_path):
    with closing(open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)) as opened:
        yield opened


def test_every_connection_asks_sqlite_for_full_flushes(tmp_path, database):
    with closing(FileLocation(tmp_path).connect()) as reader:
        for connection in (database.connection, reader):
            assert connection.execute("PRAGMA fullfsync").fetchone() == (1,)


def test_only_a_savepoint_flushes_the_directory(tmp_path, database, macos):
    database.apply([RunLog().seal()])
    assert macos.flushed == []

    database.apply((), is_savepoint=True)
    assert macos.flushed == [tmp_path.stat().st_ino]


def test_a_savepoint_whose_directory_cannot_be_flushed_changes_nothing(database, macos):
    batch = RunLog().seal()
    macos.error = OSError(errno.EIO, "Input/output error")

    with pytest.raises(OSError, match="Input/output error"):
        database.apply([batch], is_savepoint=True)

    assert database.state.applied_op == 0
    macos.error = None
    database.apply([batch], is_savepoint=True)
    assert database.state.applied_op == 1


def test_a_renewed_wal_is_flushed_before_its_directory(tmp_path, database, macos):
    killed = tmp_path / "killed"
    killed.mkdir()
    for name in (FILE, WAL):
        shutil.copy(tmp_path / name, killed)

    FileLocation(killed).renew_wal()

    assert macos.flushed == [(killed / WAL).stat().st_ino, killed.stat().st_ino]
