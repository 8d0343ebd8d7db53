"""The runs of a directory with a trimmed log come from its store and the log's tail."""

from __future__ import annotations

import asyncio
import os
import sqlite3
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, Signal, workflow
from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused, RunStoreDamaged
from fusee.base.limits import KIB, LOG_KEPT_BYTES, PAYLOAD_BYTES_MAX, SEGMENT_SIZE_FIRST
from fusee.engine.reports.describe import describe
from fusee.engine.reports.journal_entries import journal
from fusee.io.disk.directory import Directory
from fusee.io.wal.files import read_copies
from fusee.log.segment import segment_name
from fusee.offline.directory import DirectoryChanged, read_directory
from fusee.offline.runs import OfflineDirectory, read_runs
from fusee.store.location import FILE
from tests.offline.test_directory import echo, fill
from tests.support.aio import in_loop
from tests.support.trimmed_directories import files_of, killed, trim

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.offline.runs import OfflineRuns

go = Signal[int]("go")


@workflow
async def waits(ctx: Context) -> int:
    return await ctx.wait_for(go)


def ids(found: OfflineRuns) -> list[str]:
    return [run.workflow_id for run in found.table.all()]


def damage(directory: Path) -> None:
    """Change a row of the store, which shows when that run is read."""
    connection = sqlite3.connect(directory / FILE, isolation_level=None)
    connection.execute("UPDATE runs SET workflow = 'other' WHERE id = 'echo-1'")
    connection.close()


def test_runs_that_only_the_store_has_are_read_and_no_byte_is_changed(tmp_path):
    fill(tmp_path, 20)
    assert trim(tmp_path) > 0
    before = files_of(tmp_path)

    found = read_runs(tmp_path)

    assert ids(found) == [f"echo-{n}" for n in range(20)]
    run = found.table.find("echo-7")
    assert run is not None
    assert (str(describe(run).status), journal(run)) == ("completed", [])
    assert files_of(tmp_path) == before


@in_loop
async def test_what_a_killed_engine_leaves_is_read_to_the_end_of_its_log(tmp_path):
    directory = tmp_path / "live"
    async with Engine.open(directory, workflows=[echo, waits]) as engine:
        await engine.run(echo, "first", "1")
        await engine.start(waits, "waits")
    trim(directory)
    async with Engine.open(directory, workflows=[echo, waits]) as engine:
        await engine.run(echo, "second", "2")
        await engine.get(waits, "waits").signal(go, 5)
        assert await engine.get(waits, "waits").result() == 5
        left = killed(directory, tmp_path / "left")
    before = files_of(left)

    found = read_runs(left)

    assert ids(found) == ["first", "waits", "second"]
    run = found.table.find("waits")
    assert run is not None
    assert str(describe(run).status) == "completed"
    assert files_of(left) == before


def test_without_its_store_such_a_directory_is_refused_and_says_what_to_do(tmp_path):
    fill(tmp_path, 3)
    trim(tmp_path)
    (tmp_path / FILE).rename(tmp_path / "away")
    before = files_of(tmp_path)

    with pytest.raises(DirectoryRefused, match=f"{FILE} cannot be used: it is missing.*a backup"):
        read_runs(tmp_path)

    assert files_of(tmp_path) == before


def test_a_store_of_another_moment_is_refused(tmp_path):
    fill(tmp_path, 3)
    old = killed(tmp_path, tmp_path / "old")
    fill(tmp_path, 2, first=3)
    trim(tmp_path)
    (old / FILE).replace(tmp_path / FILE)

    with pytest.raises(DirectoryRefused, match="older than the log.*directory from a backup"):
        read_runs(tmp_path)


def test_a_log_that_reaches_back_makes_up_for_a_store_that_is_missing_or_damaged(tmp_path):
    fill(tmp_path, 3)
    damage(tmp_path)
    directory = OfflineDirectory(tmp_path)

    assert directory.ask(ids) == ["echo-0", "echo-1", "echo-2"]
    assert directory.ask(ids) == ["echo-0", "echo-1", "echo-2"]

    (tmp_path / FILE).write_bytes(b"no database")
    assert ids(read_runs(tmp_path)) == ["echo-0", "echo-1", "echo-2"]
    (tmp_path / FILE).unlink()
    assert ids(read_runs(tmp_path)) == ["echo-0", "echo-1", "echo-2"]


def test_of_a_long_log_only_what_the_store_lacks_is_read(tmp_path):
    fill(tmp_path, 3)
    assert trim(tmp_path, kept_bytes=LOG_KEPT_BYTES) == 0
    fill(tmp_path, 1, first=3)
    segment = tmp_path / segment_name(1)
    segment.write_bytes(segment.read_bytes()[:8192])
    os.truncate(segment, SEGMENT_SIZE_FIRST)

    assert ids(read_runs(tmp_path)) == ["echo-0", "echo-1", "echo-2", "echo-3"]

    with pytest.raises(AcknowledgedDataLost):
        read_runs(tmp_path, trusts_store=False)


def test_damage_that_nothing_makes_up_for_is_said_with_what_to_do(tmp_path):
    fill(tmp_path, 3)
    trim(tmp_path)
    damage(tmp_path)

    with pytest.raises(RunStoreDamaged, match="a row of the run store is damaged.* use a backup"):
        OfflineDirectory(tmp_path).ask(ids)


def test_an_engine_that_opens_the_directory_meanwhile_is_noticed(tmp_path):
    fill(tmp_path, 1)
    with pytest.raises(DirectoryChanged):
        read_directory(tmp_path, lambda device, copies: fill(tmp_path, 0))


@in_loop
async def test_an_engine_that_has_the_directory_open_may_go_on(tmp_path):
    loop = asyncio.get_running_loop()

    async with Engine.open(tmp_path, workflows=[echo]) as engine:

        def look(device, copies):
            for name in "ab":  # More than the first segment holds.
                payload = "x" * (PAYLOAD_BYTES_MAX // 2 + KIB)
                running = engine.run(echo, name, payload)
                asyncio.run_coroutine_threadsafe(running, loop).result()
            assert read_copies(device) != copies
            return "found"

        assert await asyncio.to_thread(read_directory, tmp_path, look) == "found"


def test_what_an_engine_may_be_writing_is_looked_at_again_until_it_says_the_same_twice(tmp_path):
    fill(tmp_path, 1)

    def looks_for(*problems):
        """Return what is raised by a look that meets these, one after the other."""
        left = list(problems)

        def look(device, copies):
            raise AcknowledgedDataLost(left.pop(0))

        with pytest.raises(AcknowledgedDataLost) as raised:
            read_directory(tmp_path, look)
        return str(raised.value)

    assert looks_for("a", "b", "b") == "a", "nobody writes"
    held = Directory.acquire(tmp_path)
    assert looks_for("a", "b", "b", "c") == "b"
    assert looks_for(*"abcdefg") == "e"
    held.release()


@pytest.mark.parametrize("runs_left", [0, 2])
def test_a_log_that_ends_before_its_store_is_refused_as_an_engine_refuses_it(tmp_path, runs_left):
    live = tmp_path / "live"
    live.mkdir()
    fill(live, runs_left)
    older = killed(live, tmp_path / "older")
    fill(live, 3, first=runs_left)
    (live / FILE).replace(older / FILE)

    with pytest.raises(AcknowledgedDataLost, match="the end of the log is lost") as refused:
        read_runs(older)

    assert refused.value.positions[0].startswith(segment_name(1))
    with pytest.raises(AcknowledgedDataLost):
        fill(older, 0)
