"""A transaction that fails at any statement has changed nothing, and may come again."""

from __future__ import annotations

import sqlite3
import sys
from contextlib import closing
from typing import Any

import pytest

from fusee.record.attributes import Attribute, AttributeKind
from fusee.store.location import FileLocation
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID, RunLog
from sim.store.world import Countdown
from tests.support.stores import contents

HOUR_US = 3_600_000_000
TEN = Attribute(AttributeKind.NUMBER, 10)
TEA = Attribute(AttributeKind.TEXT, "tea")
FAULTS = (sqlite3.OperationalError("database or disk is full"), MemoryError())


def story() -> tuple[RunLog, int]:
    """Return a log whose last batches need every statement there is, and how many come first."""
    log = RunLog()
    for name in "abcd":
        log.start(name, retention_s=3600)
        log.describe(name, {"Total": TEN})
    log.work("a", b"x" * 5000)
    log.close("b")
    log.seal()
    first = len(log.batches)
    log.describe("a", {"Total": None, "What": TEA})
    log.work("a", b"x" * 5000)
    log.work("c")
    for name in "ef":
        log.start(name)
        log.describe(name, {"What": TEA})
    for name in "df":
        log.close(name)
    log.now_us += 2 * HOUR_US
    log.mark()
    log.delete("f", 1)
    log.start("b")
    log.park("c", log.now_us)
    log.seal()
    return log, first


class Faulty:
    """A disk that fails where it is told to."""

    def __init__(self) -> None:
        self.fault: Countdown | None = None
        self.disk = StoreDisk(self._before)
        self.database = open_database(self.disk, GROUP_ID, base_op=0)

    def _before(self, statement: str) -> None:
        if self.fault is not None:
            self.fault(statement)

    def contents(self) -> Any:
        self.fault = None
        return contents(self.disk.connect())


@pytest.mark.parametrize("is_savepoint", [False, True])
@pytest.mark.parametrize("error", FAULTS, ids=repr)
def test_a_fault_at_any_statement_leaves_the_store_as_it_was(
    error: Exception, is_savepoint: bool
) -> None:
    log, first = story()
    whole = StoreDisk()
    open_database(whole, GROUP_ID, base_op=0).apply(log.batches)
    wanted = contents(whole.connect())

    statement, has_failed = 0, True
    while has_failed:
        store = Faulty()
        store.database.apply(log.batches[:first])
        held = store.contents()
        store.fault = Countdown(statement, error)
        try:
            store.database.apply(log.batches[first:], is_savepoint=is_savepoint)
            has_failed = False
        except type(error):
            assert store.contents() == held, f"at statement {statement}"
            store.database.apply(log.batches[first:])
        assert store.contents() == wanted, f"after statement {statement}"
        statement += 1

    assert statement > 20, "the story is shorter than it was"


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has O_PATH")
def test_a_wal_in_use_is_not_renewed_on_a_python_without_o_path(tmp_path, monkeypatch):
    monkeypatch.delattr("os.O_PATH", raising=False)
    database = open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)

    with closing(database), pytest.raises(OSError, match="another connection in this process"):
        FileLocation(tmp_path).renew_wal()
