"""What each released format level stored opens with today's code, and its runs finish."""

from __future__ import annotations

import asyncio
import json
import sqlite3
import tarfile
from contextlib import AsyncExitStack, closing

import msgspec
import pytest

from fusee import Cluster, Engine, RunNotFound, WorkflowFailed
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.server import Server
from fusee.testing import Replayer
from tests.compat import (
    hosted_runs,
    level_4_runs,
    level_5_runs,
    level_6_runs,
    level_7_runs,
    level_8_runs,
    level_9_runs,
)
from tests.compat import workflows as app
from tests.compat.record_fixture import ADDRESSES, FIXTURES, WORKFLOW_OF, fusee_command
from tests.server.scripted import with_manual_time
from tests.support.aio import advance, in_loop

pytestmark = pytest.mark.real
CHARGED = "9.90 charged then"
"""The result that the fixture holds. A step that ran again would say "now"."""


@pytest.fixture(params=sorted(FIXTURES.glob("format-*")), ids=lambda path: path.name.split(".")[0])
def stored(request, tmp_path):
    with tarfile.open(request.param) as archive:
        archive.extractall(tmp_path, filter="data")
    return tmp_path


async def check_recorded_state(engine, said):
    """Each run has the identity and the journal that the writing engine reported."""
    for name, recorded in said["runs"].items():
        run = engine.get(WORKFLOW_OF.get(name, app.checkout), name)
        info = msgspec.to_builtins(await run.describe())
        is_closed = recorded["info"]["closed_at"] is not None
        for key in recorded["info"] if is_closed else ("ordinal", "started_at"):
            assert info[key] == recorded["info"][key], (name, key)
        journal = msgspec.to_builtins(await run.journal())
        assert len(journal) >= len(recorded["journal"]), name
        for entry, old in zip(journal, recorded["journal"], strict=False):
            keys = old if old["delivered"] else ("position", "kind", "name", "input", "at")
            assert {key: entry[key] for key in keys} == {key: old[key] for key in keys}, name


async def check_level_3_runs_finish(engine):
    chat, exact = engine.get(app.chat, "chat"), engine.get(app.exact, "exact")
    assert await chat.result() == [
        f"{app.message(first)[:4]} to {app.message(first + 4)[:4]} {when}"
        for first, when in enumerate(["then", "then", "then", "now"])
    ]
    assert [entry.input_base for entry in await chat.journal(full_inputs=False)] == [None, 1, 2, 3]

    await exact.signal(app.go, "go")
    day_later, *others = await exact.result()
    assert day_later == "2027-03-28T09:00:00+02:00"
    assert others[:4] == [["avatar", "name"], "then", "ff", "form"]
    assert others[4:] == ["FUNDS", "tea", "{1: [KeyError('k')]}", "bank.example"]


async def check_runs_finish(engine, said):
    def checkout(name):
        return engine.get(app.checkout, name)

    assert await checkout("completed").result() == [CHARGED]
    assert await checkout("sender").result() == [CHARGED]
    with pytest.raises(WorkflowFailed, match="tea is sold out"):
        await checkout("failed").result()
    with pytest.raises(WorkflowFailed, match="StepCancelled"):
        await checkout("cancelled").result()
    with pytest.raises(RunNotFound):
        await checkout("deleted").describe()

    assert await checkout("sleeping").result() == [CHARGED]
    assert await checkout("retrying").result() == [CHARGED, "attempt 2"]
    assert await checkout("in-step").result() == [CHARGED, "in-step/1/3"]
    notes = {"parked": "no note", "waiting": "no note", "with-unread-signal": "from another run"}
    for name, note in notes.items():
        assert await checkout(name).query(app.progress) == [CHARGED]
        await checkout(name).signal(app.go, "go")
        assert await checkout(name).result() == [CHARGED, "go", note]

    await engine.get(app.mixed, "mixed").signal(app.go, "go")
    assert await engine.get(app.mixed, "mixed").result() == said["mixed saw"]
    await engine.get(app.counter, "continued").signal(app.go, "go")
    assert await engine.get(app.counter, "continued").result() == 2

    if "chat" in said["runs"]:
        await check_level_3_runs_finish(engine)

    repeated = engine.options(request_id="completed")
    assert await repeated.run(app.checkout, "completed", app.ORDER, "") == [CHARGED]
    assert await engine.run(app.checkout, "new", app.ORDER, "") == ["9.90 charged now"]
    assert (await engine.count("Customer = 'ada'")).total == 11
    assert (await engine.count("status = 'running'")).total == 0


@pytest.mark.parametrize("kind", ["closed", "killed"])
@in_loop
async def test_a_standalone_directory_opens_and_its_runs_finish(stored, kind):
    said = json.loads((stored / f"{kind}.json").read_text())
    async with Engine.open(stored / kind, workflows=app.WORKFLOWS) as engine:
        await check_recorded_state(engine, said)
        await check_runs_finish(engine, said)
    async with Engine.open(stored / kind, workflows=app.WORKFLOWS) as engine:
        await check_recorded_state(engine, said)


@pytest.mark.usefixtures("group_ports")
@in_loop
async def test_a_group_opens_and_its_runs_finish(stored):
    said = json.loads((stored / "group.json").read_text())
    async with AsyncExitStack() as stack:
        for name in ADDRESSES:
            cluster = Cluster(name, ADDRESSES)
            opened = Engine.open(stored / "group" / name, workflows=app.WORKFLOWS, cluster=cluster)
            engine = await stack.enter_async_context(opened)
        await check_recorded_state(engine, said)
        await check_runs_finish(engine, said)


def from_version(first):
    """Run a test on the fixtures of a format level and of the later ones."""
    paths = sorted(FIXTURES.glob(f"format-[{first}-9]*"))
    names = [path.name.split(".")[0] for path in paths]
    return pytest.mark.parametrize("stored", paths, ids=names, indirect=True)


def test_each_format_level_has_a_fixture():
    names = [f"format-{level}.tar.xz" for level in range(1, NEWEST_LEVEL + 1)]

    assert sorted(path.name for path in FIXTURES.glob("format-?.*")) == names


@from_version(4)
@pytest.mark.parametrize("kind", ["level-4", "encrypted", "restored"])
@in_loop
async def test_the_runs_of_level_4_finish(stored, kind):
    if kind == "restored":
        fusee_command("backup", "restore", stored / kind, "--url", stored / "backup")
    is_encrypted = kind != "level-4"
    said = json.loads((stored / f"{'encrypted' if is_encrypted else kind}.json").read_text())
    key = level_4_runs.KEY if is_encrypted else None
    async with Engine.open(stored / kind, workflows=level_4_runs.WORKFLOWS, key=key) as engine:
        if kind == "restored":
            await asyncio.to_thread(fusee_command, "backup", "resume", "--dir", stored / kind)
        await level_4_runs.check_runs_finish(engine, said)


@from_version(5)
@pytest.mark.parametrize("kind", ["level-5", "encrypted-5", "restored-5"])
@in_loop
async def test_the_runs_of_level_5_finish(stored, kind):
    is_restored = kind == "restored-5"
    if is_restored:
        fusee_command("backup", "restore", stored / kind, "--url", stored / "backup-5")
    said = json.loads((stored / f"{'level-5' if is_restored else kind}.json").read_text())
    key = level_4_runs.KEY if kind == "encrypted-5" else None
    async with Engine.open(stored / kind, workflows=level_5_runs.WORKFLOWS, key=key) as engine:
        if is_restored:
            await asyncio.to_thread(fusee_command, "backup", "resume", "--dir", stored / kind)
        await level_5_runs.check_runs_finish(engine, said)


@pytest.mark.parametrize(
    "stored",
    [
        *(FIXTURES / f"format-{name}.tar.xz" for name in ("5", "5-37b37ff3")),
        *sorted(FIXTURES.glob("format-[6-9]*")),
    ],
    indirect=True,
    ids=lambda path: path.name.split(".")[0],
)
@in_loop
async def test_the_stored_calls_of_level_5_are_executed(stored):
    async with Server.open(stored / "server-5"):
        url = f"fusee+unix://{stored}/server-5/server.sock"
        await level_5_runs.check_stored_calls_finish(url, level_4_runs.KEY)


@from_version(6)
@pytest.mark.parametrize("kind", ["level-6", "encrypted-6"])
@in_loop
async def test_the_runs_of_level_6_finish(stored, kind):
    key = level_4_runs.KEY if kind == "encrypted-6" else None
    async with Engine.open(stored / kind, workflows=level_6_runs.WORKFLOWS, key=key) as engine:
        await level_6_runs.check_runs_finish(engine)


@from_version(7)
@pytest.mark.parametrize("kind", ["level-7", "encrypted-7"])
@with_manual_time
async def test_the_runs_of_level_7_finish(stored, kind):
    key = level_4_runs.KEY if kind == "encrypted-7" else None
    workflows = level_7_runs.LATER_WORKFLOWS
    async with Engine.open(stored / kind, workflows=workflows, key=key, build="later") as engine:
        await level_7_runs.check_runs_finish(engine)
        checking = asyncio.create_task(level_7_runs.check_assemblies_finish(engine))
        while not (await asyncio.wait([checking], timeout=0.02))[0]:
            await advance(1.0, 15)
        await checking


@from_version(8)
@in_loop
async def test_a_server_knows_from_its_log_which_build_has_served(stored):
    await level_8_runs.check_served_build(stored / "server-8")


@from_version(8)
@in_loop
async def test_a_server_knows_its_fleets_from_its_log(stored):
    await level_8_runs.check_fleets(stored / "fleets-8")


@from_version(8)
@in_loop
async def test_a_run_replays_the_payloads_of_level_8(stored, monkeypatch):
    await level_8_runs.check_values(stored / "values-8", monkeypatch)


@from_version(8)
@in_loop
async def test_a_schedule_and_a_child_replay_the_additions_of_level_8(stored):
    await level_8_runs.check_schedules(stored / "schedules-8")


@from_version(8)
@in_loop
async def test_an_attempt_that_has_begun_is_not_called_again(stored):
    await level_8_runs.check_attempt(stored / "attempt-8")


@from_version(9)
@in_loop
async def test_the_runs_of_level_9_keep_their_meaning(stored):
    await level_9_runs.check_runs(stored / "level-9")


@pytest.mark.parametrize("stored", [FIXTURES / "format-9.tar.xz"], indirect=True)
@in_loop
async def test_runs_find_the_signals_that_they_share(stored):
    await level_9_runs.check_backlogs(stored / "backlogs-9")


@from_version(6)
@pytest.mark.real
def test_the_run_of_a_host_keeps_its_digits_and_the_fields_of_its_error(stored):
    hosted_runs.check_run_finishes(stored / "hosted-6")


@from_version(6)
def test_a_stored_journal_is_compressed(stored):
    with closing(sqlite3.connect(stored / "level-6" / "runs.db")) as store:
        kept_bytes, journal_bytes = store.execute(
            "SELECT sum(length(data)), journal_bytes FROM runs JOIN chunks USING (number)"
            " WHERE id = 'compressed'"
        ).fetchone()

    assert kept_bytes < journal_bytes / 2


def test_an_export_replays_with_its_code_and_with_no_other(stored):
    replays = Replayer(app.WORKFLOWS).replay_dir(stored / "export")
    count = 16 if "chat" in json.loads((stored / "closed.json").read_text())["runs"] else 14
    assert (replays.same, replays.different, replays.without_code) == (count, {}, ())

    assert len(Replayer([app.wrong_checkout]).replay_dir(stored / "export").different) == 10
