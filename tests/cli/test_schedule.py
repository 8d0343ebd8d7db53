"""`fusee schedule`: its output and its exit codes."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee import Context, Engine, Every, workflow
from tests.support.fakes.owners import live
from tests.support.waiting import wait_until


@workflow
async def nightly(ctx: Context, region: str) -> str:
    return await ctx.wait_for("never")


CREATE = ("create", "eu", "--workflow", "nightly", "--input", '"eu"')


def test_a_schedule_is_created_controlled_and_deleted(fusee, tmp_path):
    def run(*words):
        return fusee("schedule", *words, "--dir", tmp_path)

    when = ("--cron", "30 2 * * *", "--tz", "Europe/Berlin", "--paused")
    period = ("--from", "2024-03-30", "--to", "2024-04-01")
    with live(tmp_path, [nightly]):
        created, twice = run(*CREATE, *when), run(*CREATE, *when)
        replaced = run(*CREATE, *when, "--replace", "--jitter", "2m")
        triggered, skipped = run("trigger", "eu"), run("trigger", "eu")
        backfills = [run("backfill", "eu", *period).stdout for _ in range(2)]
        resumed, paused = run("resume", "eu"), run("pause", "eu", "--note", "audit", "-o", "json")
        shown = json.loads(run("show", "eu", "-o", "json").stdout)
        assert "catchup       365d\njitter        2m\n" in run("show", "eu").stdout
        assert "\nchange        put at " in run("show", "eu").stdout
        upcoming = run("next", "eu", "--count", "3", "-o", "tsv")
    offline, needs_engine = run("list", "-o", "tsv"), run("show", "eu")
    with live(tmp_path, [nightly]):
        deleted, gone = run("delete", "eu"), [run(verb, "eu") for verb in ("show", "pause")]

    assert created.stdout.startswith("created eu (durable)\n")
    assert created.stdout.count(":30:00Z") == 10
    assert (twice.exit_code, "exists already" in twice.stderr) == (5, True)
    assert replaced.stdout.startswith("replaced eu")
    assert (triggered.stdout, skipped.exit_code) == ("triggered eu@manual-1 (durable)\n", 5)
    assert backfills == [
        "3 times: 0 already ran, 3 started or waiting\n",
        "3 times: 3 already ran, 0 started or waiting\n",
    ]
    assert resumed.stdout == "resumed eu (durable)\n"
    assert json.loads(paused.stdout) == {"name": "eu", "changed": True}
    assert (shown["input"], shown["note"], shown["waiting"]) == ('{"region":"eu"}', "audit", 2)
    assert len(upcoming.stdout.splitlines()) == 4
    row = "eu\tnightly\tcron 30 2 * * * Europe/Berlin\tpaused\t\t\t2\t2\t1"
    assert (offline.stdout.splitlines()[1], needs_engine.exit_code) == (row, 4)
    assert deleted.stdout == "deleted eu (durable)\n"
    assert " deleted it at " in gone[0].stderr
    assert [(one.exit_code, "no schedule 'eu'" in one.stderr) for one in gone] == [(9, True)] * 2


@workflow
async def tenant(ctx: Context) -> str:
    return ctx.headers["tenant"]


def test_a_schedule_has_headers_and_repeats_a_period(fusee, tmp_path):
    def run(*words):
        return fusee("schedule", *words, "--dir", tmp_path)

    create = ("create", "eu", "--workflow", "tenant", "--every", "1d", "--paused", "--replace")
    backfill = ("backfill", "eu", "--from", "2024-03-30", "--to", "2024-03-30")
    with live(tmp_path, [tenant]):
        assert run(*create, "--header", "tenant=acme").exit_code == 0
        assert "NAME=VALUE" in run(*create, "--header", "tenant").stderr
        run(*backfill)
        assert run(*backfill, "--repeat").stdout == "1 times: 1 started or waiting\n"
        show = ("runs", "show", "eu@2024-03-30T00:00:00Z-repeat-1", "--dir", tmp_path)
        wait_until(lambda: '"acme"' in fusee(*show).stdout)


@pytest.mark.parametrize(
    ("words", "exit_code", "text"),
    [
        ((), 2, "--cron, --every or --at"),
        (("--cron", "0 0 30 2 *"), 2, "never fires"),
        (("--cron", "@daily", "--tz", "Mars"), 2, "IANA"),
        (("--at", "tomorrow"), 2, "2026-03-01T02:30Z"),
        (("--at", "2020-01-01"), 5, "never fire"),
        (("--every", "1h", "--input", '{"country": "de"}'), 5, "country"),
        (("--every", "1h", "--workflow", "daily"), 9, "no workflow 'daily'"),
    ],
)
def test_a_bad_definition_says_why(fusee, tmp_path, words, exit_code, text):
    with live(tmp_path, [nightly]):
        refused = fusee("schedule", *CREATE, *words, "--dir", tmp_path)

    assert (refused.exit_code, text in refused.stderr) == (exit_code, True), refused.stderr


def test_an_expression_may_have_its_own_zone_and_a_range_that_wraps(fusee, tmp_path):
    when = ("--cron", "CRON_TZ=Asia/Tokyo 0 * 1 Nov-Mar *", "--cron", "@daily", "--fold", "first")
    options = ("--skip", "TZ=UTC * 22-2 * * *", "--tz", "Europe/Berlin", "--paused", "-o", "json")
    with live(tmp_path, [nightly]):
        shown = json.loads(fusee("schedule", *CREATE, *when, *options, "--dir", tmp_path).stdout)

    assert shown["when"].split("; ") == [
        "cron 0 * 1 NOV-DEC,JAN-MAR * Asia/Tokyo fold=first",
        "cron @daily Europe/Berlin",
    ]
    assert shown["skip"] == "cron * 22-23,0-2 * * * UTC"


def test_the_built_in_workflow_cannot_be_started_directly(fusee, tmp_path):
    with live(tmp_path, [nightly]):
        done = fusee("runs", "start", "fusee.schedule", "mine", "--dir", tmp_path)
    assert done.exit_code == 9
    assert "fusee schedule create" in done.stderr


def test_a_put_after_a_create_by_the_command_logs_no_warning(fusee, tmp_path, caplog):
    async def put():
        async with Engine.open(tmp_path, workflows=[nightly]) as engine:
            await engine.schedules.put("eu", Every("1d"), nightly, "eu")

    with live(tmp_path, [nightly]):
        assert fusee("schedule", *CREATE, "--every", "1d", "--dir", tmp_path).exit_code == 0
    asyncio.run(put())

    assert "another input" not in caplog.text
