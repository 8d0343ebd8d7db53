"""Restores and verifications of one backup: exact points, damaged objects, and the pause."""

from __future__ import annotations

import asyncio
import json
import shutil
from dataclasses import dataclass, field

import pytest
from msgspec.structs import replace

from fusee import Engine, Every, KeyMissing, RunHeld
from fusee.api.requests import BackupRequest
from fusee.archive.head import RestorePoint, choose_span
from fusee.base.durations import instant
from fusee.offline.directory import read_superblock
from tests.archive import shop
from tests.archive.helpers import (
    archive_at,
    archived,
    beside,
    document,
    fusee,
    new_base,
    open_engine,
    runs_in,
)
from tests.support.aio import in_loop, spin


@dataclass
class History:
    """A backup, and what was committed at some of its ops."""

    url: object
    points: dict[str, int] = field(default_factory=dict)


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    folder = tmp_path_factory.mktemp("history")
    history = History(folder / "backup")

    async def run():
        async with open_engine(folder / "data", history.url) as engine:
            history.points["empty"] = await archived(engine)
            await engine.run(shop.order, "a", 1)
            history.points["a"] = await archived(engine)
            await engine.start(shop.invoice, "b")
            await engine.start(shop.stuck, "c")
            history.points["base"] = await new_base(engine)
            await engine.get(shop.invoice, "b").signal(shop.paid, 5)
            await engine.get(shop.invoice, "b").result()
            history.points["b"] = await archived(engine)
            await engine.run(shop.order, "d", 1)

    asyncio.run(run())
    return history


@pytest.fixture
def copy(history, tmp_path):
    """The folder of the group in a copy of the backup, which is at ./copy."""
    shutil.copytree(history.url, tmp_path / "copy")
    return tmp_path / "copy" / archive_at(history.url).group_id.hex()


@pytest.mark.parametrize(
    ("point", "runs"),
    [
        ("empty", {}),
        ("a", {"a": True}),
        ("base", {"a": True, "b": False, "c": False}),
        ("b", {"a": True, "b": True, "c": False}),
    ],
)
def test_a_restore_has_exactly_the_runs_of_its_op(history, tmp_path, point, runs):
    op = history.points[point]

    done = document("backup", "restore", "new", "--url", history.url, "--to-op", op)

    assert runs_in(tmp_path / "new") == runs
    assert (done["op"], done["runs"]) == (op, len(runs))
    assert done["group_id"] != archive_at(history.url).group_id.hex()


@pytest.mark.parametrize(("archived_level", "restored_level"), [(3, 8), (8, 8), (9, 9)])
def test_a_restore_keeps_the_level_of_its_source(copy, tmp_path, archived_level, restored_level):
    archive_at(copy.parent).update_head(lambda head: replace(head, format_level=archived_level))

    document("backup", "restore", tmp_path / "new", "--url", copy.parent)

    assert read_superblock(tmp_path / "new").format_level == restored_level


def test_a_time_selects_the_last_commit_at_or_before_it(history):
    archive = archive_at(history.url)
    head = archive.read_head()
    base, end = choose_span(head, RestorePoint(), base_op=0)
    batches = [b for _, part in archive.read_log(1, head.segment, base.at, end) for b in part]
    ts_us = batches[history.points["a"] - 1].ts_us

    for name, limit_us in (("at", ts_us), ("before", ts_us - 1)):
        time = instant(limit_us).isoformat()
        done = document("backup", "restore", name, "--url", history.url, "--to-time", time)

        assert done["op"] == max(batch.op for batch in batches if batch.ts_us <= limit_us)


def test_a_restore_lists_the_steps_that_may_run_again(history, tmp_path):
    done = fusee(
        "backup", "restore", "new", "--url", history.url, "--to-op", history.points["base"]
    )

    lines = (tmp_path / "new/repeated-steps.jsonl").read_text().splitlines()
    assert [tuple(json.loads(line).values()) for line in lines] == [
        ("c/1/1", "hang", "pending", "step"),
        ("b/1/3", "charge", "forgotten", "step"),
        ("d/1/1", "charge", "forgotten", "step"),
        ("d/1/2", "charge", "forgotten", "step"),
    ]
    assert "keys may recur with other inputs" in done.stdout
    assert "fusee backup resume" in done.stderr


def remove(path):
    path.unlink()


def truncate(path):
    path.write_bytes(path.read_bytes()[:-1])


def alter(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def replace_by_another(path):
    path.write_bytes(
        next(p for p in path.parents[2].rglob("0*") if p.is_file() and p != path).read_bytes()
    )


@pytest.mark.parametrize("damage", [remove, truncate, alter, replace_by_another])
@pytest.mark.parametrize("which", ["head", "old chunk", "new chunk", "old segment", "new segment"])
def test_verify_names_a_damaged_object(copy, which, damage):
    age, _, kind = which.rpartition(" ")
    paths = sorted(copy.glob({"head": "head", "chunk": "bases/*/*", "segment": "log/*"}[kind]))
    path = paths[0 if age == "old" else -1]
    damage(path)

    done = fusee("backup", "verify", "--url", "copy")

    assert done.exit_code == (9 if (which, damage) == ("head", remove) else 1)
    assert f"{path} is " in done.stderr


def test_a_damaged_segment_stops_only_the_restores_that_need_it(history, copy, tmp_path):
    last = max(copy.glob("log/*"))
    alter(last)

    refused = fusee("backup", "restore", "new", "--url", "copy")
    assert (refused.exit_code, str(last) in refused.stderr) == (1, True)
    assert list(tmp_path.glob("new*")) == []

    done = fusee("backup", "restore", "new", "--url", "copy", "--to-op", history.points["b"])
    assert done.exit_code == 0
    assert f"the list of later steps is incomplete: {last}" in done.stderr


def test_a_segment_with_a_valid_checksum_must_still_continue_the_chain(copy):
    archive = archive_at("copy")
    batches = archive.read_segment(1, archive.read_head().bases[0].at)
    last = max(copy.glob("log/*"))
    last.unlink()
    assert archive.write_segment(int(last.name), batches)

    done = fusee("backup", "verify", "--url", "copy")

    assert (done.exit_code, f"{last} does not lead to" in done.stderr) == (1, True)


def test_an_older_base_replaces_a_damaged_one(copy, tmp_path):
    truncate(max(copy.glob("bases/*/*")))

    assert fusee("backup", "restore", "new", "--url", "copy").exit_code == 1
    document("backup", "restore", "new", "--url", "copy", "--from-base", 0)

    assert runs_in(tmp_path / "new") == {"a": True, "b": True, "c": False, "d": True}


def test_verify_records_its_time_and_leaves_no_files(copy, tmp_path):
    (tmp_path / "scratch").mkdir()
    assert document("backup", "status", "--url", "copy")["verified_time"] is None

    done = document("backup", "verify", "--url", "copy", "--scratch", "scratch")

    assert (done["runs"], done["bases"]) == (4, 2)
    assert document("backup", "status", "--url", "copy")["verified_time"] is not None
    assert list((tmp_path / "scratch").iterdir()) == []


@pytest.mark.parametrize(
    ("arguments", "code", "text"),
    [
        (("new",), 2, "no backup is configured"),
        (("new", "--url", "ftp://host/path"), 2, "s3://bucket/prefix"),
        (("new", "--url", "nowhere"), 9, "there is no backup"),
        (("copy", "--url", "copy"), 5, "already exists"),
        (("new", "--url", "copy", "--to-op", 999), 5, "It can be restored from op 0"),
        (("new", "--url", "copy", "--to-time", "2026-06-02 14:00"), 2, "with its zone"),
        (("new", "--url", "copy", "--to-time", "2026-06-02T14:00Z", "--to-op", 1), 2, "either"),
        (("new", "--url", "copy", "--group-id", "xyz"), 9, "has no group xyz"),
    ],
)
def test_a_bad_restore_command_says_what_is_wrong(copy, tmp_path, arguments, code, text):
    done = fusee("backup", "restore", *arguments)

    assert (done.exit_code, text in done.stderr) == (code, True), done.stderr
    assert not (tmp_path / "new").exists()


async def is_paused(engine):
    return (await engine.runtime.client.call(BackupRequest())).is_paused


@in_loop
async def test_nothing_runs_in_a_restored_directory_until_it_is_resumed(url, tmp_path):
    async with open_engine(tmp_path / "data", url) as engine:
        await engine.start(shop.reminder, "timer", 3600)
        await engine.start(shop.stuck, "step")
        await engine.start(shop.invoice, "signal")
    document("backup", "restore", "new", "--url", url)
    shop.calls.clear()

    async with open_engine(tmp_path / "new") as engine:
        await engine.get(shop.invoice, "signal").signal(shop.paid, 7)
        await engine.start(shop.order, "started", 1)
        await engine.options(delay=0.001).start(shop.order, "delayed", 1)
        await engine.get(shop.reminder, "timer").terminate()
        with pytest.raises(RunHeld, match="fusee backup resume"):
            await engine.get(shop.invoice, "signal").query(shop.amount_due)
        assert (await engine.count()).total == 5
        iterations = engine.runtime.pump.iterations
        await spin(200)
        assert engine.runtime.pump.iterations < iterations + 20, "a paused engine is idle"
    document("cluster", "new-id", "new", "--to", "copied")
    async with open_engine(tmp_path / "copied") as engine:
        await engine.count()
        assert (await is_paused(engine), shop.calls) == (True, [])

        assert await beside(document, "backup", "resume", "--dir", "copied") == {"was_paused": True}

        assert await engine.get(shop.invoice, "signal").result() == 7
        assert await engine.get(shop.order, "started").result() == 2
        assert await engine.get(shop.order, "delayed").result() == 2
        assert "step/1/1" in shop.calls
        assert await beside(document, "backup", "resume", "--dir", "copied") == {
            "was_paused": False
        }
        assert (await engine.count()).total == 5
    async with open_engine(tmp_path / "copied") as engine:
        assert not await is_paused(engine)


@pytest.mark.parametrize("restarts", [False, True])
@in_loop
async def test_an_application_that_puts_its_schedules_starts_while_paused(url, tmp_path, restarts):
    async def put_schedules(engine):
        names = ("old", "new")
        return [await engine.schedules.put(name, Every("365d"), shop.order, 5) for name in names]

    async def resume_and_check(engine):
        await beside(document, "backup", "resume", "--dir", "restored")
        for name in ("old", "new"):
            run_id = await engine.schedules.trigger(name)
            assert await engine.get(shop.order, run_id).result() == 6

    async with open_engine(tmp_path / "data", url) as engine:
        await engine.schedules.put("old", Every("365d"), shop.order, 1)
    document("backup", "restore", "restored", "--url", url)

    async with open_engine(tmp_path / "restored") as engine:
        assert await put_schedules(engine) == [False, True]
        with pytest.raises(RunHeld, match="fusee backup resume"):
            await engine.schedules.trigger("old")
        create = "schedule create third --workflow order --every 1h --dir restored"
        assert (await beside(fusee, *create.split())).exit_code == 4
        if not restarts:
            await resume_and_check(engine)
    if restarts:
        async with open_engine(tmp_path / "restored") as engine:
            await resume_and_check(engine)
            assert [row.name for row in await engine.schedules.list()] == ["new", "old"]


@pytest.mark.parametrize("is_resumed", [False, True])
@in_loop
async def test_the_backup_of_a_restored_engine_restores_paused_too(url, tmp_path, is_resumed):
    async with open_engine(tmp_path / "data", url) as engine:
        await engine.run(shop.order, "a", 1)
    second = document("backup", "restore", "second", "--url", url)["group_id"]
    async with open_engine(tmp_path / "second", url) as engine:
        await archived(engine)
        if is_resumed:
            await beside(document, "backup", "resume", "--dir", "second")

    ambiguous = fusee("backup", "restore", "third", "--url", url)
    document("backup", "restore", "third", "--url", url, "--group-id", second[:12])

    assert (ambiguous.exit_code, second in ambiguous.stderr) == (2, True)
    assert runs_in(tmp_path / "third") == {"a": True}
    async with open_engine(tmp_path / "third") as engine:
        assert await is_paused(engine)


@in_loop
async def test_an_encrypted_engine_is_restored_without_its_key_and_stays_encrypted(url, tmp_path):
    key = bytes(range(32))
    async with Engine.open("data", workflows=shop.WORKFLOWS, backup=url, key=key) as engine:
        await archived(engine)
        await engine.run(shop.order, "a", 1, "4111-1111-1111-1111")

    done = document("backup", "restore", "early", "--url", url, "--to-op", 2)
    document("backup", "restore", "new", "--url", url)

    assert done["pending_steps"] + done["forgotten_steps"] == 2
    assert not any(b"4111-1111" in path.read_bytes() for path in url.rglob("0*") if path.is_file())
    async with Engine.open("new", workflows=shop.WORKFLOWS, key=key) as engine:
        assert await is_paused(engine)
        assert await engine.get(shop.order, "a").result() == 2
    async with Engine.open("new", workflows=shop.WORKFLOWS) as engine:
        with pytest.raises(KeyMissing):
            await engine.start(shop.order, "b", 1)
