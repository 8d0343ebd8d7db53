"""After one flipped bit in a run store, each answer is correct or reports corruption."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from functools import cache
from itertools import count
from types import SimpleNamespace

import pytest

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.fold import no_pause
from fusee.engine.runs.run_state import records_of
from fusee.engine.runs.run_table import RunTable
from fusee.record.attributes import Attribute, AttributeKind
from fusee.store.failures import is_damage
from fusee.store.index_check import INDEXES
from fusee.store.reader import Reader
from fusee.store.scrubber import StoreScrubber
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID, RunLog

HOUR_US = 3_600_000_000
PAGE_BYTES = 4096
IDS = ("gone", "twice", "parked", "never")


@cache
def sound():
    log = RunLog()
    log.start("gone", retention_s=1)
    log.close("gone")
    log.now_us += HOUR_US
    log.start("twice", retention_s=60)
    log.close("twice")
    log.start("twice")
    log.work("twice", bytes(2_000))
    log.start("parked")
    log.describe("parked", {"Tags": Attribute(AttributeKind.LIST, ("a", "b"))})
    log.park("parked", log.now_us + HOUR_US)
    log.mark()
    database = open_database(StoreDisk(), GROUP_ID, base_op=0)
    database.apply(log.batches)
    return database


def flipped(tree):
    """Yield the store with one bit flipped, for each bit of what the page of a tree holds."""
    asked = "SELECT rootpage FROM sqlite_master WHERE name = ?"
    (page,) = sound().connection.execute(asked, (tree,)).fetchone()
    image = bytearray(sound().connection.serialize())
    for place in range((page - 1) * PAGE_BYTES, page * PAGE_BYTES):
        for bit in range(8 * any(image[place - 1 : place + 2])):
            image[place] ^= 1 << bit
            with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
                connection.deserialize(image)
                yield connection, f"byte {place % PAGE_BYTES}, bit {bit}"
            image[place] ^= 1 << bit


def answer(connection, method, *values):
    """Return what an engine learns that has nothing in memory, "damage" where that is told."""
    told = []
    table = RunTable(SHARD_COUNT, Reader(connection, sound().state, lambda: told.append(True)))
    try:
        found = method(table, *values)
    except RunStoreDamaged:
        if not told:
            raise
        return "damage"
    return (found.ordinal, records_of(found)) if hasattr(found, "ordinal") else found


@pytest.mark.slow
@pytest.mark.parametrize(
    "tree",
    [
        "runs",
        "chunks",
        "sqlite_autoindex_chunks_1",
        "gone",
        "gone_twin",
        "runs_by_id",
        "runs_by_id_twin",
    ],
)
def test_no_id_is_taken_for_new_and_no_request_forgotten(tree):
    started = answer(sound().connection, lambda table: table.find("twice", 1).facts())
    questions = [
        *((RunTable.last_ordinal, one) for one in IDS),
        *((RunTable.find, one, ordinal) for one in IDS for ordinal in (None, 1)),
        (RunTable.of_request, "twice", started.request_id),
    ]
    truths = [answer(sound().connection, *question) for question in questions]

    for connection, where in flipped(tree):
        for question, truth in zip(questions, truths, strict=True):
            assert answer(connection, *question) in (truth, "damage"), (where, question)


def scrubbed(connection):
    """Return whether a pass over all rows finds damage."""
    found = []
    clock = SimpleNamespace(monotonic_ns=count(step=10**9).__next__)
    scrubbing = StoreScrubber(connection, clock, no_pause, found.append)
    for _ in range(3):
        scrubbing.step()
    return bool(found)


def waiting(table):
    index = table.index
    return {*index.due(None, 1 << 62, 10), *index.awake(0, 10), index.first_expiry_us()}


@pytest.mark.parametrize("tree", ["runs_due", "runs_awake", "runs_expiring"])
def test_a_run_that_an_index_has_lost_is_found_by_who_looks_for_damage(tree):
    truth = answer(sound().connection, waiting)
    assert not scrubbed(sound().connection)

    for connection, where in flipped(tree):
        said = answer(connection, waiting)
        assert said == "damage" or said >= truth or scrubbed(connection), where


def tagged(connection):
    """Return which runs lists find by each tag, and which tags by each run."""
    by_tag = "SELECT number FROM attributes WHERE key = 'Tags' AND kind = 2 AND value = ?"
    by_run = "SELECT key, kind, value FROM attributes WHERE number = ?"
    questions = [*((by_tag, tag) for tag in "abc"), *((by_run, number) for number in range(1, 5))]
    try:
        return {(by, row) for asked, by in questions for row in connection.execute(asked, (by,))}
    except sqlite3.Error as error:
        return "damage" if is_damage(error) else set()


@pytest.mark.parametrize("tree", ["attributes", "attributes_by_value"])
def test_attributes_that_are_lost_are_found_by_who_looks_for_damage(tree):
    truth = tagged(sound().connection)

    for connection, where in flipped(tree):
        said = tagged(connection)
        assert said == "damage" or said >= truth or scrubbed(connection), where


def test_every_index_of_runs_is_looked_through():
    asked = "SELECT name FROM sqlite_master WHERE type = 'index' AND tbl_name = 'runs'"

    assert {name for (name,) in sound().connection.execute(asked)} == set(INDEXES)
