"""The scrubber finds wrong rollups, and the next open repairs them (RU-4)."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing

import pytest

from fusee import Context, Engine, workflow
from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection.fold import no_pause
from fusee.io.host.environment import run_inline
from fusee.store import rollup_check, scrubber
from fusee.store.location import FileLocation
from fusee.store.rollup_check import RollupCheck, wrong_rollups
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID
from tests.store.test_rollups import random_log, stored
from tests.support.aio import in_loop, until


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr(rollup_check, "ROWS", 16)


@pytest.fixture(scope="module")
def log():
    return random_log(random.Random(0))


@pytest.mark.parametrize(
    ("table", "damage"),
    [
        ("totals", "UPDATE totals SET count = count + 1 WHERE status = 0"),
        ("totals", "UPDATE totals SET version = 'olf' WHERE version = 'old'"),
        ("activity", "UPDATE activity SET bin = bin + 64 WHERE interval_s = 1800"),
        ("activity", "DELETE FROM activity WHERE interval_s = 60"),
        ("state_counts", "INSERT INTO state_counts VALUES ('checkout', '2', 'paused', 1)"),
        ("problems", "DELETE FROM problems WHERE error_text = '503'"),
    ],
)
def test_a_changed_missing_or_added_row_is_found(log, table, damage):
    with closing(stored(log, 100)) as database:
        database.connection.execute(damage)

        assert wrong_rollups(database.connection, no_pause) == [table]


def test_an_index_that_differs_from_its_rollup_is_damage(log):
    with closing(stored(log, 100)) as database:
        database.connection.executescript(
            "PRAGMA writable_schema = ON;"
            " UPDATE sqlite_master SET sql = replace(sql, 'depth = 1', 'depth = 0');"
            " PRAGMA schema_version = 1000"
        )

        with pytest.raises(RunStoreDamaged, match="patterns_by_count"):
            wrong_rollups(database.connection, no_pause)


def test_transactions_during_a_check_cause_no_report(log, tmp_path, caplog):
    def apply_next():
        if left:
            database.apply([left.pop(0)])

    place, left, found = FileLocation(tmp_path), log.batches[200:], []
    with closing(open_database(place, GROUP_ID, base_op=0)) as database:
        database.apply(log.batches[:200])
        check = RollupCheck(database, place, run_inline, apply_next, found.append)

        while left:
            check.start()

    assert (found, caplog.text) == ([], "")


def test_a_check_leaves_a_simulated_store_open(log, caplog):
    place, found = StoreDisk(), []
    with closing(open_database(place, GROUP_ID, base_op=0)) as database:
        database.apply(log.batches[:200])
        database.connection.execute("UPDATE totals SET count = count + 1")

        RollupCheck(database, place, run_inline, no_pause, found.append).start()

        database.apply(log.batches[200:])
    assert "tables: totals" in caplog.text
    assert found == []


def test_a_close_ends_a_check(log, tmp_path):
    def close_at_third_pause():
        pauses.append(None)
        if len(pauses) == 3:
            check.close()

    place, pauses, found = FileLocation(tmp_path), [], []
    with closing(open_database(place, GROUP_ID, base_op=0)) as database:
        database.apply(log.batches)
        check = RollupCheck(database, place, run_inline, close_at_third_pause, found.append)

        check.start()

    assert (len(pauses), found) == (3, [])


@workflow
async def idle(ctx: Context) -> None:
    await ctx.wait_for("end")


@pytest.mark.parametrize("runs", [1, 20], ids=["inline", "in a thread"])
@in_loop
async def test_an_engine_reports_wrong_counts_and_a_restart_repairs_them(
    runs, tmp_path, caplog, monkeypatch
):
    def execute(statement):
        with closing(sqlite3.connect(tmp_path / "runs.db")) as connection, connection:
            return connection.execute(statement).fetchall()

    async def log_after_a_commit():
        await engine.get(idle, "0").signal("other")
        return caplog.text

    monkeypatch.setattr(scrubber, "STEP_S", 0)
    async with Engine.open(tmp_path, workflows=[idle]) as engine:
        for number in range(runs):
            await engine.start(idle, str(number))
    execute("UPDATE totals SET count = 77")

    async with Engine.open(tmp_path, workflows=[idle]) as engine:
        await until(log_after_a_commit, lambda text: "(tables: totals)" in text, every_s=0.1)
    async with Engine.open(tmp_path, workflows=[idle]):
        pass

    assert execute("SELECT count FROM totals WHERE workflow = 'idle'") == [(runs,)]
