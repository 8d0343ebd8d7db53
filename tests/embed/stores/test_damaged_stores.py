"""A corrupt run store fails requests for the affected runs, and never stops the engine."""

from __future__ import annotations

import shutil
import sqlite3
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, Signal, workflow
from fusee.base.errors import EngineError, RunStoreDamaged
from fusee.engine.runs.run_table import WAITING_CALLS_ID
from fusee.record.kinds import CallStored
from fusee.store.location import FILE
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from pathlib import Path

word: Signal[str] = Signal[str]("word")


@workflow
async def listens(ctx: Context) -> str:
    return await ctx.wait_for(word)


@in_loop
async def test_a_damaged_run_does_not_stop_the_others(tmp_path: Path) -> None:
    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        await engine.start(listens, "a")
        await engine.start(listens, "b")
    # Runs that are awake are read as soon as an engine opens; this one is read when asked for.
    change(tmp_path, "UPDATE runs SET awake = 0 WHERE id = 'a'")

    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        with pytest.raises(RunStoreDamaged):
            await engine.get(listens, "a").signal(word, "lost")
        await engine.get(listens, "b").signal(word, "heard")
        assert await engine.get(listens, "b").result() == "heard"


@in_loop
async def test_a_damaged_stored_call_does_not_keep_an_engine_from_opening(tmp_path, caplog) -> None:
    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        call = CallStored(1, "a", "word", None, b"", is_encrypted=False, is_repeat=False)
        engine.runtime.core.hidden.append(WAITING_CALLS_ID, [call])
        await engine.start(listens, "b")
    change(tmp_path, f"UPDATE runs SET turns = 7 WHERE id = '{WAITING_CALLS_ID}'")

    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        await engine.get(listens, "b").signal(word, "heard")

        assert await engine.get(listens, "b").result() == "heard"
    assert "stored calls could not be read" in caplog.text


@in_loop
async def test_a_store_that_lacks_what_the_log_goes_on_from_is_built_anew(tmp_path: Path) -> None:
    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        await engine.start(listens, "a")
    lacking = tmp_path / "lacking"
    shutil.copy(tmp_path / FILE, lacking)
    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        await engine.get(listens, "a").signal("another", 1)
    lacking.replace(tmp_path / FILE)
    change(tmp_path, "DELETE FROM runs")

    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        await engine.get(listens, "a").signal(word, "heard")
        assert await engine.get(listens, "a").result() == "heard"


@workflow
async def sleeps(ctx: Context) -> None:
    await ctx.sleep("1d")


@in_loop
async def test_an_opening_that_meets_damage_lets_go_and_the_next_one_mends_it(
    tmp_path: Path,
) -> None:
    async with Engine.open(tmp_path, workflows=[sleeps]) as engine:
        await engine.start(sleeps, "a")
    garble_index(tmp_path, "runs_due")

    with pytest.raises(RunStoreDamaged):
        async with Engine.open(tmp_path, workflows=[sleeps]):
            pass

    async with Engine.open(tmp_path, workflows=[sleeps]) as engine:
        assert [row.id async for row in engine.runs("status = 'running'")] == ["a"]


@in_loop
async def test_damage_that_only_lists_meet_is_mended_by_the_next_opening(tmp_path: Path) -> None:
    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        await engine.start(listens, "a")
    garble_index(tmp_path, "runs_by_workflow")

    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        with pytest.raises(EngineError, match="malformed"):
            await engine.count("workflow = 'listens'")

    async with Engine.open(tmp_path, workflows=[listens]) as engine:
        assert (await engine.count("workflow = 'listens'")).total == 1


def garble_index(directory: Path, name: str) -> None:
    """Overwrite the first page of an index."""
    connection = sqlite3.connect(directory / FILE)
    connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    found = connection.execute("SELECT rootpage FROM sqlite_master WHERE name = ?", (name,))
    (page,) = found.fetchone()
    (page_bytes,) = connection.execute("PRAGMA page_size").fetchone()
    connection.close()
    with (directory / FILE).open("r+b") as file:
        file.seek((page - 1) * page_bytes)
        file.write(b"?" * page_bytes)


def change(directory: Path, statement: str) -> None:
    connection = sqlite3.connect(directory / FILE, isolation_level=None)
    assert connection.execute(statement).rowcount != 0
    connection.close()
