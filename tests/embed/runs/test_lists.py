"""A list contains exactly the runs that were acknowledged before the query."""

from __future__ import annotations

import asyncio
import os
import sqlite3
from datetime import datetime
from typing import TYPE_CHECKING, Any, cast
from zoneinfo import ZoneInfo

import msgspec
import pytest

from fusee import BadQuery, Context, Engine, EngineStopped, RunStatus, SearchKey, workflow
from fusee.api.requests import JournalPageRequest, ListRunsRequest
from fusee.base.errors import NotPrimary
from fusee.client.handlers import HANDLERS
from fusee.client.local import LocalDispatcher
from tests.support.aio import in_loop, until

if TYPE_CHECKING:
    from pathlib import Path

size = SearchKey[int]("Size")


@workflow
async def sized(ctx: Context, number: int) -> None:
    ctx.set_search(size.set(number))


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("never")


def opened(path: Path | str = ":memory:") -> Engine:
    return Engine.open(path, workflows=[sized, waits])


@in_loop
async def test_whatever_was_acknowledged_is_in_the_next_list(tmp_path: Path) -> None:
    async with opened(tmp_path) as engine:
        for number in range(20):
            await engine.run(sized, f"r{number}", number)

            found = [row async for row in engine.runs(f"Size = {number}")]

            assert [(row.id, row.status) for row in found] == [(f"r{number}", RunStatus.COMPLETED)]
            assert found[0].attributes == {"Size": size.set(number).attribute}


@in_loop
async def test_a_list_goes_on_where_its_cursor_says_and_runs_that_began_since_move_nothing() -> (
    None
):
    async with opened() as engine:
        for number in range(5):
            await engine.run(sized, f"r{number}", number)
        first = engine.runs("Size >= 0", limit=2)
        assert [row.id async for row in first] == ["r4", "r3"]
        await engine.run(sized, "newer", 5)

        second = engine.runs("Size >= 0", cursor=first.cursor)

        assert [row.id async for row in second] == ["r2", "r1", "r0"]
        assert second.cursor is None


@in_loop
async def test_a_list_by_a_name_in_another_case_goes_on_when_no_run_has_that_name() -> None:
    async with opened() as engine:
        for number in range(2):
            await engine.run(sized, f"r{number}", number)
        first = engine.runs("SIZE >= 0 ORDER BY size DESC", limit=1)
        assert [row.id async for row in first] == ["r1"]
        for number in range(2):
            await engine.delete(f"r{number}")

        second = engine.runs("SIZE >= 0 ORDER BY size DESC", cursor=first.cursor)

        assert [row.id async for row in second] == []


@in_loop
async def test_a_long_list_comes_in_pages_and_is_whole() -> None:
    async with opened() as engine:
        for number in range(230):
            await engine.run(sized, f"r{number}", number)

        found = [row.id async for row in engine.runs()]
        some = [row.id async for row in engine.runs(limit=150)]

    assert found == [f"r{number}" for number in range(229, -1, -1)]
    assert some == found[:150]


@in_loop
async def test_values_from_outside_are_no_part_of_the_query_and_need_no_run_that_has_them() -> None:
    name, tags = SearchKey[str]("Name"), SearchKey[list[str]]("Tags")
    hostile = "x' OR status = 'running"
    async with opened() as engine:
        assert [row async for row in engine.runs(match=[name.set(hostile)])] == []
        assert (await engine.count("status='running'", match=[size.set(1)])).total == 0
        await engine.start(waits, "other")
        say = engine.options(search=[name.set(hostile), tags.set(["a", "b"])])
        await say.start(waits, "it")

        found = [row.id async for row in engine.runs(match=[name.set(hostile), tags.set(["b"])])]

    assert found == ["it"]


@in_loop
async def test_a_run_that_continues_another_is_found_by_what_that_said() -> None:
    @workflow
    async def counts(ctx: Context, left: int) -> None:
        if left:
            ctx.set_search(size.set(left))
            return ctx.continue_as_new(left - 1)
        return None

    async with Engine.open(":memory:", workflows=[counts]) as engine:
        await engine.run(counts, "a", 2)

        found = [(row.ordinal, row.status) async for row in engine.runs("Size = 1")]

    assert found == [(3, "completed"), (2, "continued")]


@in_loop
async def test_runs_are_counted_by_what_they_are() -> None:
    async with opened() as engine:
        await engine.run(sized, "a", 1)
        await engine.start(waits, "b")
        await engine.start(waits, "c")

        counted = await engine.count("GROUP BY status")
        few = await engine.count("workflow = 'waits'")

    assert (counted.total, counted.groups) == (3, {"completed": 1, "running": 2})
    assert (few.total, few.groups) == (2, {})


@in_loop
async def test_what_cannot_be_asked_is_an_error_where_it_is_asked() -> None:
    async with opened() as engine:
        with pytest.raises(ValueError, match="limit=-1"):
            engine.runs(limit=-1)
        with pytest.raises(BadQuery, match="expected a value"):
            [row async for row in engine.runs("Size =")]
        with pytest.raises(BadQuery, match="a count cannot use ORDER BY"):
            await engine.count("ORDER BY started")


@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ({"match": [SearchKey[list[str]]("Tags").set([])]}, ValueError, "write 'Tags IS NULL'"),
        ({"match": [("Size", 1)]}, TypeError, r"\[key.set\(value\)\], not \('Size', 1\)"),
        ({"query": None}, TypeError, "query=None: pass a text"),
        ({"cursor": 5}, TypeError, "cursor=5: pass the `cursor` of an earlier list"),
    ],
)
@in_loop
async def test_arguments_that_choose_no_runs_are_refused_with_what_to_write(
    arguments: dict[str, Any], error: type[Exception], text: str
) -> None:
    async with opened() as engine:
        with pytest.raises(error, match=text):
            engine.runs(**arguments)


@in_loop
async def test_who_waits_for_a_list_hears_that_the_engine_is_closed(tmp_path: Path) -> None:
    engine = opened(tmp_path)
    async with engine:
        await engine.run(sized, "a", 1)
        asked = asyncio.ensure_future(engine.count())
        await asyncio.sleep(0)

    with pytest.raises(EngineStopped):
        await asked


@in_loop
async def test_a_list_leaves_no_file_of_the_store_behind(tmp_path: Path) -> None:
    async with opened(tmp_path) as engine:
        await engine.run(sized, "one", 1)
        assert [row.id async for row in engine.runs()] == ["one"]

    assert [name for name in os.listdir(tmp_path) if name.startswith("runs")] == ["runs.db"]


class Closed:
    """A run store that was closed while it was asked."""

    async def find(self, wanted: object) -> object:
        raise sqlite3.OperationalError("interrupted")


@in_loop
async def test_a_list_whose_store_was_closed_since_another_replica_leads_is_asked_there() -> None:
    leads = [True, False]

    def check_leads() -> None:
        if not leads.pop(0):
            raise NotPrimary("another replica leads")

    loop: Any = asyncio.get_running_loop()
    async with Engine.open(":memory:", workflows=[sized]) as engine:
        client = LocalDispatcher(
            engine.runtime.core,
            loop,
            check_leads,
            print,
            os.urandom,
            handlers=HANDLERS,
            python="3",
            registry=engine.runtime.registry,
            versions_of=lambda workflow: (),
            step_lease_s=1,
        )
        client.use_store(cast("Any", Closed()), b"")
        with pytest.raises(NotPrimary):
            await client.call(ListRunsRequest())


@in_loop
async def test_a_count_behaves_as_its_number() -> None:
    async with opened() as engine:
        none = await engine.count()
        for number in range(3):
            await engine.run(sized, f"r{number}", number)
        three, grouped = await engine.count(), await engine.count("GROUP BY status")

    assert [bool(none), bool(three), none == 0, three != 3, 3 in {three}] == [0, 1, 1, 0, 1]
    assert none < three <= 3 < three + 1
    assert [sum([none, three]), 10 - three, three / 2, 6 // three, three % 2] == [3, 7, 1.5, 2, 1]
    assert [int(three), float(three), list(range(three))] == [3, 3.0, [0, 1, 2]]
    assert f"{three} {three:02d}" == "3 03"
    assert (grouped.total, grouped.groups, grouped == 3) == (3, {"completed": 3}, True)
    assert grouped != three
    assert "completed" in str(grouped)
    assert msgspec.to_builtins(three) == {"total": 3, "groups": {}}


VALUES = {
    SearchKey[str]("Text"): "anna",
    SearchKey[list[str]]("Tags"): ["a", "b"],
    SearchKey[int]("Whole"): 2**62 + 1,
    SearchKey[float]("Real"): 2.0,
    SearchKey[bool]("Flag"): True,
    SearchKey[datetime]("Due"): datetime(2931, 5, 6, 7, 8, 9, 999_999, ZoneInfo("Asia/Tokyo")),
}


@workflow
async def tagged(ctx: Context, is_parent: bool) -> None:
    ctx.set_search(*(key.set(value) for key, value in VALUES.items()), size.unset())
    if is_parent:
        await ctx.options(search=[size.set(1)]).child(tagged, "child", False)
        await ctx.wait_for("never")


@in_loop
async def test_search_attributes_come_back_as_the_values_that_were_set() -> None:
    expected = {key.name: (type(value), value) for key, value in VALUES.items()}
    async with Engine.open(":memory:", workflows=[tagged]) as engine:
        await engine.options(search=[size.set(1)]).start(tagged, "parent", True)
        await until(
            lambda: engine.count("status = 'completed'"),
            lambda counted: counted != 0,
            every_s=0.001,
        )

        rows = [row async for row in engine.runs()]
        infos = [await engine.get(tagged, row.id).describe() for row in rows]
        page = await engine.runtime.client.call(JournalPageRequest("parent", None, 1, 1))

    assert len(rows) == 2
    for found in (*rows, *infos, page.info):
        assert {name: (type(value), value) for name, value in found.search.items()} == expected


@pytest.mark.parametrize(
    ("query", "count"),
    [
        ("Unset = 1", 0),
        ("Unset IN ('a', 2) OR Unset > now OR Unset CONTAINS 'a' OR Unset STARTS WITH 'a'", 0),
        ("NOT Unset = 1", 1),
        ("Unset IS NULL ORDER BY Unset", 1),
    ],
)
@in_loop
async def test_an_attribute_that_no_run_has_set_is_null(query: str, count: int) -> None:
    @workflow
    async def idle(ctx: Context) -> None: ...

    async with Engine.open(":memory:", workflows=[idle]) as engine:
        await engine.run(idle, "a")

        assert len([row async for row in engine.runs(query)]) == count
