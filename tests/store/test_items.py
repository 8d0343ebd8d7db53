"""The store's tables of items: what they add to its content, copies of them, and damage."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from itertools import islice

import pytest

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import SHARD_COUNT
from fusee.engine.projection.recovery import Recovery
from fusee.record.items import GROUP_BYTES, Write, decode_values, pack
from fusee.store.checkpoint.export import CHUNK_BYTES, content_id, read_chunks
from fusee.store.location import FILE, FileLocation
from fusee.store.reader import Reader
from fusee.store.validation import open_database, read_state
from sim.store.run_log import GROUP_ID, RunLog
from tests.store.test_checkpoint_export import built, stored
from tests.store.test_flipped_bits import scrubbed
from tests.support.stores import contents


def written(groups: int = 100, value: bytes = b"1") -> RunLog:
    """Return a log with one batch for each group of items, in two runs."""
    log = RunLog()
    log.start("a", retention_s=60)
    log.start("b")
    for number in range(groups):
        log.write("a", "tokens", [value] * (number % 4))
        log.write("b", "other", [value])
        log.seal()
    return log


def items_of(connection, on_damage=lambda: None):
    return Reader(connection, read_state(connection), on_damage).items


def test_writes_are_packed_into_small_groups_in_their_order():
    many = [b"%d" % number for number in range(10_000)]
    writes = [Write("a", 1, 1, many), Write("b", 1, 2, []), Write("a", 0, 0, [bytes(50_000), b""])]

    groups = list(pack(writes))

    records = [record for group in groups for record in group]
    values = [value for r in records if r.count for value in decode_values(r.values)]
    assert values == [*many, bytes(50_000), b""]
    assert [(r.stream, r.attempt) for r in records if not r.count] == [("b", 2)]
    assert sum(record.count for record in records) == len(values)
    assert sum(len(r.values) > GROUP_BYTES + 10 for r in records) == 1


@pytest.mark.parametrize("batches_max", [1, 7, 1000])
def test_groups_are_found_from_every_entry_on(batches_max):
    log = written()
    run, items = log.runs["a", 1], items_of(stored(log, batches_max).connect())
    ends = [before for before, _ in run.item_groups[1:]] + [run.entry_count]

    assert items.totals("a", 1).count == run.entry_count
    for after in range(run.entry_count + 1):
        expected = [group for group, end in zip(run.item_groups, ends, strict=True) if end > after]
        assert list(items.groups("a", 1, after)) == expected


def test_the_last_entries_of_a_long_stream_cost_as_many_steps_as_those_of_a_short_one():
    def steps(groups):
        log = RunLog()
        log.start("a")
        for _ in range(groups):
            log.write("a", "tokens", [b"1"])
        log.seal()
        connection, counted = stored(log).connect(), []
        items = items_of(connection)
        connection.set_progress_handler(lambda: counted.append(1), 1)
        assert len(list(items.groups("a", 1, groups - 10))) == 10
        return len(counted)

    assert steps(6_400) <= steps(64) + 5


def test_replicas_cut_items_into_the_same_chunks_from_which_the_same_store_is_built():
    log = written(12, bytes(100_000))
    chunks = [list(read_chunks(stored(log, size).connect())) for size in (1, 5, 1000)]

    copy = built(chunks[0])

    assert chunks[0] == chunks[1] == chunks[2]
    assert len(chunks[0]) == 4
    assert max(map(len, chunks[0])) < CHUNK_BYTES + 101_000
    assert contents(copy.connect()) == contents(stored(log).connect())


def test_a_missing_chunk_of_items_changes_the_content_id():
    original = stored(written(12, bytes(100_000))).connect()
    chunks = list(read_chunks(original))
    del chunks[2]

    assert content_id(read_state(built(chunks).connect())) != content_id(read_state(original))


@pytest.mark.parametrize("batches_max", [1, 1000])
@pytest.mark.parametrize("how", ["deletion", "retention"])
def test_the_items_of_a_run_go_with_it_and_leave_no_trace_in_the_content(how, batches_max):
    def store_after(groups):
        log = RunLog()
        log.start("a", retention_s=60)
        for _ in range(groups):
            log.write("a", "tokens", [b"1"])
            log.seal()
        log.close("a")
        if how == "deletion":
            log.delete("a", 1)
        else:
            log.now_us += 61_000_000
        log.mark()
        return stored(log, batches_max).connect()

    used, unused = store_after(3), store_after(0)

    assert read_state(used).content == read_state(unused).content
    assert items_of(used) is None


def test_a_read_ends_early_and_reports_no_damage_if_its_run_is_deleted_meanwhile():
    log, damage = written(), []
    disk = stored(log, 1)
    groups = items_of(disk.connect(), lambda: damage.append(1)).groups("a", 1, 0)
    first = list(islice(groups, 2))
    log.close("a")
    log.delete("a", 1)

    open_database(disk, GROUP_ID, base_op=0).apply([log.seal()])

    assert len(first + list(groups)) < 10
    assert not damage


def test_a_backup_that_takes_another_replicas_store_drops_its_own_tail():
    log, recovery = written(3), Recovery(SHARD_COUNT)
    recovery.apply(log.batches[0])
    taken = stored(log).connect()

    recovery.table.switch_store(Reader(taken, read_state(taken)))

    assert recovery.table.stream_totals("b", 1).count == 3


def test_a_store_without_items_has_the_chunks_of_a_release_without_streams():
    log = RunLog()
    log.start("a")
    log.seal()
    (chunk,) = read_chunks(stored(log).connect())

    assert chunk[0] == 0x93, "an array of three fields"
    assert chunk.endswith(b"\x90"), "whose last is the empty list of deleted IDs"


def test_a_store_of_an_older_release_gets_the_tables_although_no_log_could_rebuild_it(tmp_path):
    log = RunLog()
    log.start("a")
    with closing(open_database(FileLocation(tmp_path), GROUP_ID, base_op=0)) as database:
        database.apply([log.seal()])
    with closing(sqlite3.connect(tmp_path / FILE, isolation_level=None)) as older:
        older.executescript("DROP TABLE streams; DROP TABLE item_pieces")
    log.write("a", "tokens", [b"1"])

    with closing(open_database(FileLocation(tmp_path), GROUP_ID, base_op=1)) as database:
        database.apply([log.seal()])

        assert contents(database.connection) == contents(stored(log).connect())


DAMAGE = {
    "a changed item": "UPDATE item_pieces SET data = CAST(replace(data, 'tok', 'tak') AS BLOB)",
    "a changed number": "UPDATE item_pieces SET first = first + 1 WHERE first = 1",
    "a lost first piece": "DELETE FROM item_pieces WHERE first = 1",
    "a lost piece between others": "DELETE FROM item_pieces WHERE first BETWEEN 20 AND 40",
    "a lost last piece": "DELETE FROM item_pieces WHERE last > 170",
    "changed totals": "UPDATE streams SET value = CAST(replace(value, 'tokens', 'tokenz') AS BLOB)",
    "lost totals": "DELETE FROM streams",
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_damage_is_reported_to_a_reader_to_a_copy_and_by_the_scrubber(damage):
    connection, reported = stored(written(), 7).connect(), []
    assert not scrubbed(connection)
    state = read_state(connection)

    assert connection.execute(DAMAGE[damage]).rowcount

    with pytest.raises(RunStoreDamaged):
        list(items_of(connection, lambda: reported.append(1)).groups("a", 1, 0))
    assert reported
    assert scrubbed(connection)
    try:
        copied = read_state(built(list(read_chunks(connection))).connect())
    except RunStoreDamaged:
        return
    assert content_id(copied) != content_id(state)


def test_new_items_are_not_numbered_from_one_again_after_the_totals_are_lost():
    log = written(3)
    disk = stored(log)
    disk.connect().execute("DELETE FROM streams")
    log.write("a", "tokens", [b"1"] * 50)

    with pytest.raises(RunStoreDamaged):
        open_database(disk, GROUP_ID, base_op=0).apply([log.seal()])
