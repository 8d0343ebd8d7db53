"""The scrubber checks a run store for corruption a few rows at a time (RS-22)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection.fold import no_pause
from fusee.record.attributes import Attribute, AttributeKind
from fusee.store.scrubber import BYTES_MAX, PASS_S, ROWS, STEP_S, StoreScrubber
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID, RunLog

if TYPE_CHECKING:
    import sqlite3

HOUR_US = 3_600_000_000
OF_ALL_KINDS = {
    "Name": Attribute(AttributeKind.TEXT, "1\0é"),
    "Tags": Attribute(AttributeKind.LIST, ("a", "b", "a")),
    "None": Attribute(AttributeKind.LIST, ()),
    "Total": Attribute(AttributeKind.NUMBER, 0.1),
    "Paid": Attribute(AttributeKind.BOOL, True),
    "Due": Attribute(AttributeKind.TIME, 2**53 + 1),
}


class Scrubbed:
    """A store of some hundred runs, one of them deleted, and a clock."""

    def __init__(self) -> None:
        self.now_ns = 0
        self.found: list[Exception] = []
        log = RunLog()
        log.start("gone", retention_s=1)
        log.describe("gone", OF_ALL_KINDS)
        log.close("gone")
        log.now_us += HOUR_US
        for number in range(2 * ROWS):
            log.start(f"{number}")
        for name in ("7", "8"):
            log.work(name, bytes(BYTES_MAX))
        log.describe("9", OF_ALL_KINDS)
        log.mark()
        database = open_database(StoreDisk(), GROUP_ID, base_op=0)
        database.apply(log.batches)
        self.connection: sqlite3.Connection = database.connection
        self.scrubbing = StoreScrubber(self.connection, self, no_pause, self.found.append)

    def wall_us(self) -> int:
        return self.now_ns // 1000

    def monotonic_ns(self) -> int:
        return self.now_ns

    def look(self, times: int) -> None:
        for _ in range(times):
            self.scrubbing.step()
            self.now_ns += int(STEP_S * 1e9)


@pytest.mark.parametrize(
    "damage",
    [
        "UPDATE runs SET status = 2 WHERE id = '3'",
        f"UPDATE runs SET head = x'91' WHERE id = '{2 * ROWS - 1}'",
        "DELETE FROM chunks WHERE number = (SELECT number FROM runs WHERE id = '8')",
        "UPDATE gone SET ordinal = 7",
        "DELETE FROM attributes WHERE value = 'b'",
        "UPDATE attributes SET value = 0.2 WHERE key = 'Total'",
        "INSERT INTO attributes VALUES (5, 'Paid', 4, 1)",
    ],
)
def test_damage_is_found_wherever_it_is_and_told_once(damage: str) -> None:
    store = Scrubbed()
    assert store.connection.execute(damage).rowcount == 1

    store.look(20)

    assert [type(error) for error in store.found] == [RunStoreDamaged]


def test_a_sound_store_is_read_piece_by_piece_and_then_not_for_an_hour() -> None:
    store = Scrubbed()
    pieces: list[str] = []

    def note(statement: str) -> None:
        if "FROM runs WHERE number >" in statement:
            pieces.append(statement)

    store.connection.set_trace_callback(note)

    store.scrubbing.step()
    store.scrubbing.step()
    assert len(pieces) == 1
    store.look(int(PASS_S / STEP_S))
    # Two end early behind a large journal, and the last one finds nothing.
    assert len(pieces) == 5
    store.look(60)

    assert len(pieces) == 10
    assert store.found == []


def test_a_store_that_cannot_be_read_for_a_moment_is_no_damaged_one() -> None:
    store = Scrubbed()
    store.connection.execute("ALTER TABLE gone RENAME TO away")
    store.look(20)
    store.connection.execute("ALTER TABLE away RENAME TO gone")
    store.look(20)

    assert store.found == []
