"""`fusee cluster correct-time` returns an engine, its reports and its backup to the real time."""

from __future__ import annotations

import re
import shlex
import threading
import time
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

import pytest

from cluster.local.ports import free_ports
from fusee import BackupConfig, Context, Engine, Every, workflow
from fusee.api.requests import JournalPageRequest
from fusee.client.actor import process_user
from tests.archive.helpers import archive_at, archived, beside, document, fusee, new_base, runs_in
from tests.support.aio import in_loop
from tests.support.problems import Surfaces
from tests.support.waiting import until

YEAR = timedelta(days=365)
CORRECT = "cluster", "correct-time", "--dir", "data"


@workflow
async def today(ctx: Context) -> datetime:
    return ctx.now()


@workflow
async def remind(ctx: Context, date: datetime) -> None:
    await ctx.sleep_until(date)


@workflow
async def twice(ctx: Context) -> list[datetime]:
    first = ctx.now()
    await ctx.wait_for("go")
    await ctx.sleep_until(ctx.now() + timedelta(milliseconds=20))
    return [first, ctx.now()]


def opened(directory="data", **settings):
    return Engine.open(directory, workflows=[today, remind, twice], drain=0, **settings)


@contextmanager
def clock_ahead(by, *, only_here=False):
    """Put this process's wall clock ahead, or only that of the calling thread."""
    real, ahead_ns, own = time.time_ns, int(by.total_seconds() * 1e9), threading.get_ident()

    def time_ns():
        return real() + (0 if only_here and threading.get_ident() != own else ahead_ns)

    with patch("time.time_ns", time_ns):
        yield


def remove_store():
    Path("data", "runs.db").unlink()
    for path in Path("data").glob("runs.db-*"):
        path.unlink()


def now():
    return datetime.now(UTC)


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


async def live_a_year_ahead(**settings):
    async with opened(**settings) as engine:
        await engine.run(today, "before")
    with clock_ahead(YEAR):
        async with opened(**settings) as engine:
            await engine.run(today, "meanwhile")
            await engine.schedules.put("daily", Every("1d"), today)
            run = await engine.start(twice, "open")
            await until(run.describe, lambda info: info.pending)


@in_loop
async def test_a_time_that_is_ahead_is_a_problem_until_it_is_corrected(tmp_path):
    await live_a_year_ahead()
    (port,) = free_ports(1)
    async with opened(health=f"127.0.0.1:{port}") as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path / "data")
        assert "time 365.0 days ahead of the clocks" in await surfaces.agree_on("time_ahead")

        asked = await beside(fusee, *CORRECT)
        assert (asked.exit_code != 0, "with --yes" in asked.stderr) == (True, True)
        await surfaces.agree_on("time_ahead")

        assert (await beside(document, *CORRECT, "--yes"))["corrected"]
        await surfaces.agree_on()
        assert not (await beside(document, *CORRECT, "--yes"))["corrected"]

    async with opened() as engine:
        assert engine.runtime.backend.reports == ()
        assert now() <= await engine.run(today, "after") <= now()


@in_loop
async def test_a_jump_that_the_engine_ignores_is_a_problem_until_it_is_repaired(tmp_path, caplog):
    (port,) = free_ports(1)
    async with opened(health=f"127.0.0.1:{port}") as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path / "data")
        with clock_ahead(timedelta(days=3)):
            assert "clock jumped 3.0 days ahead" in await surfaces.agree_on("clock_jumped")
            read = await engine.run(today, "meanwhile")

        assert read <= now() + timedelta(minutes=1)
        assert caplog.text.count("the clock has jumped ahead by 3.0 days") == 1
        await surfaces.agree_on()


@in_loop
async def test_runs_schedules_and_reports_have_the_real_time_after_a_correction():
    await live_a_year_ahead()
    async with opened(strict=False) as engine:
        date = now() + 2 * YEAR
        pending = await engine.start(remind, "pending", date)
        began = now()
        await beside(document, *CORRECT, "--yes")
        corrected = now()

        assert corrected <= await engine.run(today, "after") <= now()
        await engine.get(twice, "open").signal("go")
        first, second = await engine.get(twice, "open").result()
        assert began + YEAR / 2 < first < second
        assert (await engine.schedules.describe("daily")).next_at < now() + timedelta(days=1)
        info = await until(pending.describe, lambda info: info.pending)
        page = await engine.runtime.client.call(JournalPageRequest("pending", None, 0, 10))
        assert info.pending[0].next_at == page.info.pending[0].next_at == date
        assert began <= info.started_at == page.info.started_at <= corrected
        query = f"workflow = 'today' AND started >= '{corrected.isoformat()}'"
        [row] = [row async for row in engine.runs(query)]
        assert (row.id, corrected <= row.started_at <= now()) == ("after", True)

    [offline] = document("runs", "list", "--dir", "data", "--query", query)["runs"]
    assert datetime.fromisoformat(offline["started_at"]) == row.started_at


@in_loop
async def test_a_correction_outlives_a_rebuild_of_the_run_store():
    await live_a_year_ahead()
    async with opened() as engine:
        pending = await engine.start(remind, "pending", date := now() + 2 * YEAR)
        await until(pending.describe, lambda info: info.pending)
        await beside(document, *CORRECT, "--yes")
        await engine.run(today, "corrected")
        rows = [(row.id, row.started_at) async for row in engine.runs()]
    remove_store()

    async with opened() as engine:
        assert [(row.id, row.started_at) async for row in engine.runs()] == rows
        assert now() <= await engine.run(today, "after") <= now()
        assert (await engine.get(remind, "pending").describe()).pending[0].next_at == date
        report = await beside(document, *CORRECT)
        assert (report["corrected"], len(report["earlier_corrections"])) == (False, 1)


@in_loop
async def test_the_operator_learns_which_runs_keep_their_old_clock(caplog):
    await live_a_year_ahead()
    async with opened() as engine:
        await engine.start(remind, "unaffected", now() + 2 * YEAR)
        note = (await beside(fusee, *CORRECT, "--yes")).stderr
        listed = await beside(document, *shlex.split(re.search(r": fusee (runs list .*)", note)[1]))
        assert {row["id"] for row in listed["runs"]} == {"open", "unaffected"}

        await engine.run(today, "after")
        await engine.get(twice, "open").signal("go")
        info = await until(engine.get(twice, "open").describe, lambda info: info.held)

    assert info.held == "diagnostic:old-clock"
    assert "open/1 keeps its old clock, which is 365.0 days ahead" in caplog.text


@in_loop
async def test_the_audit_trail_has_each_correction_with_its_operator(caplog):
    began = now()
    for reason in ("INC-1", "INC-2"):
        with clock_ahead(YEAR):
            async with opened() as engine:
                await engine.run(today, reason)
        async with opened():
            for _ in range(2):
                await beside(document, *CORRECT, "--yes", "--reason", reason)

    async with opened():
        events = (await beside(document, *CORRECT))["earlier_corrections"]
        shown = (await beside(fusee, *CORRECT)).stderr

    assert [(one["by"], one["reason"], one["detail"]) for one in events] == [
        (process_user(), reason, "365.0 days") for reason in ("INC-1", "INC-2")
    ]
    assert all(began <= datetime.fromisoformat(one["at"]) <= now() for one in events)
    assert f"{process_user()!r} set the time back by 365.0 days at" in shown
    assert caplog.text.count("has set the time back by 365.0 days, with the reason 'INC-1'") == 1


@in_loop
async def test_the_command_refuses_while_the_clocks_of_the_engine_are_wrong():
    await live_a_year_ahead()
    with clock_ahead(YEAR / 2, only_here=True):
        async with opened() as engine:
            refused = await beside(fusee, *CORRECT, "--yes")

            assert "Repair those that are wrong" in refused.stderr
            assert not engine.runtime.core.corrections.entries


@in_loop
async def test_a_backup_survives_the_jump_and_is_restored_to_real_times(url):
    backup = BackupConfig(url=url, interval=0.02)
    async with opened(backup=backup) as engine:
        await archived(engine)
        await engine.run(today, "first")
        await new_base(engine)
    times = {"first": now()}
    await live_a_year_ahead(backup=backup)
    async with opened(backup=backup) as engine:
        await beside(document, *CORRECT, "--yes")
        for name in ("after", "last"):
            await engine.run(today, name)
            times[name] = now()
        await archived(engine)

    assert archive_at(url).require_head().bases[0].at.op == 0
    for name, at in times.items():
        restored = document("backup", "restore", name, "--url", url, "--to-time", at.isoformat())
        assert datetime.fromisoformat(restored["time"]) <= at
        assert [one for one in times if one in runs_in(Path(name))][-1] == name
    async with opened("last") as engine:
        assert engine.runtime.core.corrections.offset_us > 0


@in_loop
async def test_an_encrypted_directory_is_corrected_without_its_key_but_its_schedules_need_it():
    key = "payload.keys"
    assert fusee("keys", "add", key).exit_code == 0
    await live_a_year_ahead(key=key)
    async with opened(key=key) as engine:
        partly = await beside(fusee, *CORRECT, "--yes")

        assert (partly.exit_code != 0, "'daily' was not reached" in partly.stderr) == (True, True)
        assert now() <= await engine.run(today, "after") <= now()
        await beside(document, *CORRECT, "--yes", "--key-file", key)
        assert (await engine.schedules.describe("daily")).next_at < now() + timedelta(days=1)
