"""The run store on SQLite 3.34 and later. `.ci/run floors` runs these tests on 3.34 itself."""

from __future__ import annotations

import sqlite3
from contextlib import closing

import pytest

from fusee.base.errors import DirectoryRefused
from fusee.engine.reports.list_types import ListRequest
from fusee.record.attributes import Attribute, AttributeKind
from fusee.store.location import FILE, FileLocation, MemoryLocation
from fusee.store.search.executor import SearchExecutor
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, RunLog

HAS_STRICT = sqlite3.sqlite_version_info >= (3, 37)


def rewrite_schema(connection, old, new):
    """Change the tables' definitions to those that another version of SQLite gets."""
    connection.execute("PRAGMA writable_schema = ON")
    connection.execute("UPDATE sqlite_schema SET sql = replace(sql, ?, ?)", (old, new))
    connection.commit()


def stored(place, codes):
    """Return a store with one run for each value of the attribute `Code`."""
    log = RunLog()
    for code in codes:
        log.start(code)
        log.describe(code, {"Code": Attribute(AttributeKind.TEXT, code)})
    database = open_database(place, GROUP_ID, base_op=0)
    database.apply([log.seal()], is_savepoint=True)
    return database


def ids_found(database, query):
    return [
        row.id for row in SearchExecutor(database.connection).find(ListRequest(query), {}, 0).rows
    ]


def test_too_old_an_sqlite_is_refused_with_the_way_out(monkeypatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 26, 0))

    with pytest.raises(DirectoryRefused, match="needs SQLite 3.34 or later.*LD_LIBRARY_PATH"):
        open_database(MemoryLocation(), GROUP_ID, base_op=0)


def test_an_attribute_that_looks_like_a_number_stays_text():
    with closing(stored(MemoryLocation(), ["007", "7", "7.0"])) as database:
        assert ids_found(database, "Code = '007'") == ["007"]


@pytest.mark.parametrize("query", ["GROUP BY held", "held = 'no-code'", "held IS NULL"])
def test_the_work_of_counting_held_runs_grows_in_proportion_to_them(query):
    def steps(count):
        ids = [str(number) for number in range(count)]
        held = {(name, 1): "decode" for name in ids[::2]}
        taken = []
        with closing(stored(MemoryLocation(), ids)) as database:
            database.connection.set_progress_handler(lambda: taken.append(1), 100)
            SearchExecutor(database.connection, code=[]).count(ListRequest(query), held, 0)
        return len(taken)

    assert steps(400) < 6 * steps(100)


@pytest.mark.skipif(not HAS_STRICT, reason="needs SQLite 3.37")
def test_tables_are_strict_where_sqlite_can_check_types():
    with closing(stored(MemoryLocation(), [])) as database:
        tables = "SELECT DISTINCT strict FROM pragma_table_list WHERE name NOT LIKE 'sqlite%'"
        assert database.connection.execute(tables).fetchall() == [(1,)]


@pytest.mark.skipif(not HAS_STRICT, reason="needs SQLite 3.37")
def test_a_store_of_an_old_sqlite_opens_with_a_new_one(tmp_path):
    with closing(stored(FileLocation(tmp_path), ["007", "7"])) as database:
        for old, new in (("value ANY", "value BLOB"), ("STRICT,", ""), ("STRICT", "")):
            rewrite_schema(database.connection, old, new)

    with closing(open_database(FileLocation(tmp_path), GROUP_ID, base_op=1)) as database:
        assert ids_found(database, "Code = '007'") == ["007"]


@pytest.mark.skipif(HAS_STRICT, reason="needs an SQLite before 3.37")
@pytest.mark.parametrize("has_wal", [False, True])
@pytest.mark.parametrize("base_op", [0, 1])
def test_a_store_of_a_new_sqlite_is_not_taken_for_damaged(tmp_path, base_op, has_wal):
    with closing(stored(FileLocation(tmp_path), ["a"])) as database:
        rewrite_schema(database.connection, "WITHOUT ROWID", "STRICT, WITHOUT ROWID")
    if has_wal:
        (tmp_path / f"{FILE}-wal").touch()
    before = (tmp_path / FILE).read_bytes()

    with pytest.raises(DirectoryRefused, match="is intact, but .* needs SQLite 3.37 or later"):
        open_database(FileLocation(tmp_path), GROUP_ID, base_op=base_op)

    assert (tmp_path / FILE).read_bytes() == before
    assert not FileLocation(tmp_path).is_marked_damaged
