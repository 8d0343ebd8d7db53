"""An engine keeps working when the working directory changes or is deleted."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, WorkflowFailed, workflow
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from pathlib import Path


@workflow
async def fails(ctx: Context) -> None:
    raise ValueError


@workflow
async def goes_on(ctx: Context, more: int) -> str:
    return ctx.continue_as_new(more - 1) if more else "done"


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A working directory, which a test may leave or remove."""
    place = tmp_path / "release-1"
    place.mkdir()
    monkeypatch.chdir(place)
    return place


def test_an_engine_that_was_opened_by_a_relative_path_stays_where_it_is(here: Path) -> None:
    @in_loop
    async def claim() -> None:
        async with Engine.open("data", workflows=[goes_on]) as engine:
            os.chdir(here.parent)
            await engine.run(goes_on, "w", 0)
            assert [row.id async for row in engine.runs()] == ["w"]

        assert [path.name for path in here.parent.iterdir()] == ["release-1"]

    claim()


def test_runs_fail_and_continue_though_the_working_directory_is_gone(here: Path) -> None:
    here.rmdir()

    @in_loop
    async def claim() -> None:
        async with Engine.open(":memory:", workflows=[fails, goes_on]) as engine:
            with pytest.raises(WorkflowFailed):
                await engine.run(fails, "w")
            assert await engine.run(goes_on, "v", 1) == "done"

    claim()
