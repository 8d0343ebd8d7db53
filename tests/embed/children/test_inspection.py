"""Parents and children in descriptions, lists, trees and replays, and their configured limits."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

import fusee
from fusee import Context, Engine
from fusee.testing import Replayer
from tests.embed.children.flows import FLOWS, awaiter, double, go, spawner, waiter
from tests.support.aio import in_loop, until

if TYPE_CHECKING:
    from pathlib import Path


async def until_children(run: fusee.Run[Any], open_count: int) -> None:
    """Wait for starts and results, which in server mode arrive after their causes commit."""
    await until(run.describe, lambda info: info.open_children == open_count, every_s=0.001)


@in_loop
async def test_a_description_names_the_parent_and_the_children() -> None:
    async with Engine.open(":memory:", workflows=FLOWS) as engine:
        assert [run async for run in engine.runs("parent = 'p'")] == []
        run = await engine.start(spawner, "p", "cancel", 2)
        await until_children(run, 2)
        await engine.get(waiter, "p-1").signal(go, 3)
        await until_children(run, 1)

        info, child = await run.describe(), await engine.get(waiter, "p-1").describe()
        first, second, _ = await run.journal()

        assert (info.parent, child.parent, child.parent_ordinal) == (None, "p", 1)
        assert [(c.id, c.ordinal, c.close_policy) for c in info.children] == [
            ("p-0", 1, "cancel"),
            ("p-1", 1, "cancel"),
        ]
        assert (info.child_count, info.open_children) == (2, 1)
        assert (first.kind, first.name, first.outcome) == ("child", "waiter as p-0", None)
        assert second.outcome == "3"
        query = "parent = 'p' AND status = 'running'"
        assert [run.id async for run in engine.runs(query)] == ["p-0"]
        assert [run.id async for run in engine.runs("parent IS NULL")] == ["p"]


@in_loop
async def test_a_child_keeps_its_parent_when_it_changes_its_attributes() -> None:
    colour = fusee.SearchKey[str]("Colour")

    @fusee.workflow(name="painter", version="1")
    async def old(ctx: Context) -> str:
        ctx.set_search(colour.set("red"))
        return "old"

    @fusee.workflow(name="painter", version="2")
    async def new(ctx: Context) -> str:
        return "new"

    @fusee.workflow
    async def parent(ctx: Context) -> list[str]:
        blue = ctx.options(search=[colour.set("blue")])
        return [await blue.child(old, "a"), await blue.options(version="1").child(new, "b")]

    async with Engine.open(":memory:", workflows=[parent, old, new]) as engine:
        assert await engine.run(parent, "p") == ["new", "old"]

        for name, wanted in (("blue", "a"), ("red", "b")):
            found = engine.runs(f"parent = 'p' AND Colour = '{name}'")
            assert [run.id async for run in found] == [wanted]


@in_loop
async def test_the_limits_on_children_are_settings() -> None:
    @fusee.workflow
    async def parent(ctx: Context) -> list[str]:
        calls = [ctx.child(awaiter, "a", "deep"), ctx.child(double, "b", 1)]
        calls.append(ctx.child(double, "c", 1))
        ends = await asyncio.gather(*calls, return_exceptions=True)
        return [str(end) for end in (*ends, await ctx.child(double, "c", 2))]

    workflows = [*FLOWS, parent]
    async with Engine.open(
        ":memory:", workflows=workflows, open_children=2, child_depth=1
    ) as engine:
        nested, second, third, later = await engine.run(parent, "p")

    assert "ChildLimitExceeded: a child of run a/1 would be nested 2 deep" in nested
    assert third.startswith("run p/1 has 2 open children, which is the limit")
    assert (second, later) == ("2", "4")
    with pytest.raises(ValueError, match="from 1 to 10,000"):
        Engine.open(":memory:", workflows=FLOWS, open_children=10_001)


@in_loop
async def test_a_failure_that_a_parent_receives_is_not_logged_as_unobserved(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with Engine.open(":memory:", workflows=FLOWS) as engine:
        run = await engine.start(awaiter, "p", "c")
        await until_children(run, 1)
        await engine.get(waiter, "c").signal(go, -1)
        with pytest.raises(fusee.WorkflowFailed):
            await run.result()

    assert "no caller is waiting" not in caplog.text


@pytest.mark.real
def test_a_parent_replays_without_the_code_of_its_children(tmp_path: Path) -> None:
    async def write() -> None:
        async with Engine.open(tmp_path, workflows=FLOWS) as engine:
            await engine.start(awaiter, "open", "a")
            run = await engine.start(awaiter, "done", "b")
            await until_children(run, 1)
            await engine.get(waiter, "b").signal(go, 1)
            await run.result()

    asyncio.run(write())

    replays = Replayer([awaiter], hash_seeds=1).replay_dir(tmp_path)

    assert (replays.same, replays.different) == (2, {})
