"""Workflow code reads its own search attributes, and a replay reads the same."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta, timezone

import pytest

from fusee import Context, Query, SearchKey, workflow
from fusee.record.kinds import Described
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

stage, tags, due = SearchKey[str]("Stage"), SearchKey[list[str]]("Tags"), SearchKey[datetime]("Due")
seen = Query[None, str]("seen")
MORNING = datetime(2026, 6, 1, 9, 0, 0, 7, timezone(timedelta(hours=2)))


def staged(value: str):
    @workflow(name="staged")
    async def flow(ctx: Context, is_last: bool = False) -> list[str | None]:
        ctx.on_query(seen)(lambda: ctx.get_search(stage) or "")
        reads = [ctx.get_search(stage)]
        if is_last:
            return reads
        ctx.set_search(stage.set(value))
        reads.append(ctx.get_search(stage))
        if await ctx.wait_for("go") == "continue":
            return ctx.continue_as_new(True)
        ctx.set_search(tags.set([]))
        reads.append(ctx.get_search(stage))
        ctx.set_search(stage.unset())
        return [*reads, ctx.get_search(stage)]

    return flow


@pytest.mark.parametrize("level", [3, 7, 8])
@in_loop
async def test_a_replay_reads_the_recorded_values_although_the_code_sets_others(level):
    async with opened(old := staged("packed")) as world:
        world.core.log.format_level = level
        await world.engine.options(search=[stage.set("new")]).start(old, "r")
        await world.settle()

    async with opened(new := staged("boxed"), log=world.log) as world:
        run = world.engine.get(new, "r")
        assert await run.query(seen) == "packed"
        await run.signal("go")

        assert await run.result() == ["new", "packed", "packed", None]
        assert len(world.records(Described)) == 3


@in_loop
async def test_a_reset_reads_from_its_position_and_a_next_run_inherits():
    async with opened(flow := staged("packed")) as world:
        run = await world.engine.options(search=[stage.set("new")]).start(flow, "r")
        await run.signal("go")
        first = await run.result()
        assert await (await run.reset(to=2)).result() == first

        run = await world.engine.start(flow, "chain")
        await run.signal("go", "continue")
        assert await run.result() == ["packed"]


@pytest.mark.parametrize(
    ("given", "key", "expected"),
    [
        (tags.set(["a", "b"]), tags, ["a", "b"]),
        (due.set(MORNING), due, MORNING.astimezone(UTC)),
        (SearchKey[bool]("N").set(False), SearchKey[bool]("N"), False),
        (SearchKey[int]("N").set(5), SearchKey[float]("N"), 5.0),
        (SearchKey[float]("N").set(5.0), SearchKey[int]("N"), 5),
        (stage.set("new"), tags, None),
        (SearchKey[float]("N").set(5.5), SearchKey[int]("N"), "'N' is 5.5, which does not have"),
        (SearchKey[bool]("N").set(True), SearchKey[int]("N"), "'N' is True, which does not have"),
        (due.set(MORNING), SearchKey[int]("Due"), "does not have the type"),
        (stage.set("new"), SearchKey[datetime]("Stage"), "does not have the type"),
        (stage.set("new"), SearchKey("Other"), "has no type"),
        (stage.set("new"), "Stage", "takes a key"),
    ],
)
@in_loop
async def test_a_value_has_the_type_of_its_key(given, key, expected):
    @workflow
    async def reads(ctx: Context) -> str:
        try:
            return repr(ctx.get_search(key))
        except TypeError as error:
            return str(error)

    @workflow
    async def parent(ctx: Context) -> str:
        return await ctx.options(search=[given]).child(reads, "child")

    async with opened(reads, parent) as world:
        text = await world.engine.run(parent, "r")

    assert expected in text if isinstance(expected, str) else text == repr(expected)
