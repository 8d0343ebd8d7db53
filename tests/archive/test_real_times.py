"""After a correction of the time, recovery plans and messages show real times (TM-4)."""

from __future__ import annotations

import asyncio
import json
import re
from contextlib import closing
from datetime import datetime
from pathlib import Path

import pytest

from fusee import BackupConfig, Context, Engine, workflow
from fusee.api.requests import ShowRequest
from fusee.base.durations import instant
from fusee.offline.runs import read_runs
from fusee.replay.runs import Replay
from fusee.sdk.registry import Registry
from tests.archive.helpers import archive_at, archived, beside, document, fusee, report_when
from tests.archive.test_correct_time import CORRECT, live_a_year_ahead, now, opened, twice
from tests.support.aio import in_loop
from tests.support.trimmed_directories import founded, killed, trim
from tests.support.waiting import until

DATA = Path("data")


@workflow(name="twice")
async def changed(ctx: Context) -> None:
    await ctx.sleep("1h")


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


async def correct_and_start(backup=None):
    """Leave a corrected directory with the open run "after". Return a time before that run."""
    began = now().replace(microsecond=0)
    await live_a_year_ahead(backup=backup)
    async with opened(backup=backup) as engine:
        await beside(document, *CORRECT, "--yes")
        run = await engine.start(twice, "after")
        await until(run.describe, lambda info: info.pending)
        if backup is not None:
            await archived(engine)
    return began


def assert_real(text, began, count):
    """Require at least `count` times in a text, and all of them between `began` and now."""
    found = re.findall(r"\d{4}-\d\d-\d\d[ T][\d:.]+Z", text)
    assert len(found) >= count, text
    assert all(began <= datetime.fromisoformat(one) <= now() for one in found), text


@pytest.mark.parametrize("is_trimmed", [False, True])
def test_a_recovery_shows_real_times(url, is_trimmed, monkeypatch):
    began = asyncio.run(correct_and_start(BackupConfig(url=url, interval=0.02)))
    if is_trimmed:
        trim(DATA)
    founded(DATA)
    if not is_trimmed:
        (DATA / "runs.db").unlink()
    Path("fusee.toml").write_text(f'[backup]\nurl = "{url}"\n')
    monkeypatch.setenv("FUSEE_CONFIG", "fusee.toml")

    shown = fusee("cluster", "recover", DATA)
    plan = json.loads(fusee("cluster", "recover", DATA, "-o", "json").stdout)

    assert "backup: it ends at" in shown.stdout
    assert_real(shown.output, began, 4)
    times = plan["kept_until"], plan["certain_until"], plan["backup"]["archived_until"]
    assert all(began <= datetime.fromisoformat(one) <= now() for one in times)


def test_a_recovery_takes_the_corrections_from_any_run_store_or_warns():
    began = asyncio.run(correct_and_start())
    trim(DATA)
    founded(DATA)
    clone = killed(DATA, Path("clone"))
    (DATA / "runs.db").unlink()

    assert "shown too late" in fusee("cluster", "recover", DATA).stderr
    shown = fusee("cluster", "recover", DATA, clone)
    assert "shown too late" not in shown.stderr
    assert_real(shown.stdout, began, 3)


@in_loop
async def test_a_mismatch_shows_the_real_time_of_its_record():
    began = await correct_and_start()
    async with Engine.open(DATA, workflows=[changed], drain=0) as engine:
        run = engine.get(changed, "after")
        await run.signal("go")
        info = await until(run.describe, lambda info: info.held)

    assert_real(repr(info), began, 1)


def test_a_mismatch_in_a_replay_of_a_directory_shows_the_real_time():
    began = asyncio.run(correct_and_start())
    runs = read_runs(DATA)
    with closing(runs.store):
        replayed = Replay(Registry([changed]), runs.table).all("after")

    assert_real(replayed.different["after/1"], began, 1)


@in_loop
async def test_the_description_for_a_signal_has_the_real_time():
    began = await correct_and_start()
    async with opened() as engine:
        await engine.get(twice, "after").signal("go")
        await engine.get(twice, "after").result()
        info, _ = await engine.runtime.client.call(ShowRequest("after", None, signal_id="any"))

    assert began <= info.started_at <= now()


@in_loop
async def test_the_report_of_a_lost_backup_shows_the_real_time(url, caplog):
    backup = BackupConfig(url=url, interval=0.02)
    began = await correct_and_start(backup)
    async with opened(backup=backup) as engine:
        await archived(engine)
        (url / archive_at(url).group_id.hex()).rename("removed")
        await engine.start(twice, "later")
        await until(lambda: "It reached" in caplog.text)

    assert_real(caplog.text.partition("It reached")[2].splitlines()[0], began, 1)


@in_loop
async def test_pruning_learns_in_real_time_how_far_a_backup_reaches_back(url):
    """With group time, it would delete the results that a restore needs (DB-8)."""
    began = await correct_and_start()
    async with opened(backup=BackupConfig(url=url, interval=0.02)) as engine:
        report = await report_when(engine, lambda report: report.oldest_us)

    assert began <= instant(report.created_us) <= instant(report.oldest_us) <= now()
