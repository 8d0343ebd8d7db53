"""A run that has ended can be deleted: nothing of it is left but the last ordinal of its ID."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, RunNotFound, SearchKey, Signal, StillRunning, workflow
from fusee.testing import Simulator
from tests.embed.group.test_calls import three
from tests.support.aio import in_loop, until

if TYPE_CHECKING:
    from pathlib import Path

name = SearchKey[str]("Name")
go = Signal[str]("go")


@workflow
async def greet(ctx: Context, whom: str) -> str:
    ctx.set_search(name.set(whom))
    return f"hello {whom}"


@workflow
async def waits(ctx: Context) -> str:
    return await ctx.wait_for(go)


@workflow
async def relay(ctx: Context, left: int) -> str:
    word = await ctx.wait_for(go)
    return ctx.continue_as_new(left - 1) if left else word


def opened(path: Path | str = ":memory:") -> Engine:
    return Engine.open(path, workflows=[greet, waits, relay])


@in_loop
async def test_nothing_of_a_deleted_run_is_found_by_any_way(tmp_path: Path) -> None:
    async with opened(tmp_path) as engine:
        once = engine.options(request_id="one")
        await once.run(greet, "a", "anna")

        assert await engine.delete("a")

        with pytest.raises(RunNotFound, match="run a/1 is gone"):
            await engine.get(greet, "a").describe()
        assert [row.id async for row in engine.runs(match=[name.set("anna")])] == []
        assert (await engine.count()).total == 0
        again = await engine.options(request_id="two").start(greet, "a", "bert")
        assert (again.ordinal, again.input_differs) == (2, False)
        assert await again.result() == "hello bert"

    async with opened(tmp_path) as engine:
        assert [row.ordinal async for row in engine.runs()] == [2]
        with pytest.raises(RunNotFound):
            await engine.delete("never there")


@in_loop
async def test_a_request_still_leads_to_a_chain_whose_first_run_was_deleted() -> None:
    async with opened() as engine:
        once = engine.options(request_id="one")
        run = await once.start(relay, "a", 2)
        await run.signal(go, "on")
        await until(lambda: engine.get(relay, "a").describe(), lambda info: info.ordinal != 1)
        assert await engine.delete("a", 1)

        again = await once.start(relay, "a", 2)

        assert (again.ordinal, again.started_by_me, again.input_differs) == (2, True, False)
        await again.signal(go, "on")
        await again.signal(go, "there")
        assert await again.result() == "there"


@in_loop
async def test_what_is_gone_already_is_said_to_be_gone() -> None:
    async with opened() as engine:
        await engine.run(greet, "a", "anna")
        assert await engine.delete("a", 1)

        assert not await engine.delete("a", 1)
        assert not await engine.delete("a")
        with pytest.raises(RunNotFound, match="there is no run 2"):
            await engine.delete("a", 2)


@in_loop
async def test_an_open_run_is_not_deleted() -> None:
    async with opened() as engine:
        run = await engine.start(waits, "a")

        with pytest.raises(StillRunning, match="a/1 is open; delete it when it has ended"):
            await engine.delete("a")

        await run.signal(go, "on")
        assert await run.result() == "on"
        assert await engine.delete("a")


@in_loop
async def test_older_runs_are_deleted_one_by_one() -> None:
    async with opened() as engine:
        for number in (1, 2, 3):
            again = engine.options(reuse="allow", request_id=f"request {number}")
            await again.run(greet, "a", f"{number}")

        assert await engine.delete("a", 2)

        assert [row.ordinal async for row in engine.runs()] == [3, 1]
        first = await engine.options(request_id="request 1").start(greet, "a", "1")
        assert (first.ordinal, first.input_differs) == (1, False)
        assert await engine.delete("a", 3)
        with pytest.raises(RunNotFound, match="run a/3 is gone"):
            await engine.get(greet, "a").describe()
        first = await engine.options(request_id="request 1").start(greet, "a", "1")
        assert first.ordinal == 1
        fourth = await engine.options(request_id="request 4").start(greet, "a", "4")
        assert fourth.ordinal == 4


@in_loop
async def test_a_run_stays_while_the_next_one_lacks_what_it_has_left() -> None:
    async with opened() as engine:
        run = await engine.start(relay, "a", 1)
        for word in ("one", "two"):
            await run.signal(go, word)
        assert await run.result() == "two"

        assert await engine.delete("a", 1)

        assert await run.result() == "two"
        assert [row.ordinal async for row in engine.runs()] == [2]


@in_loop
async def test_a_chain_is_found_though_the_runs_that_came_after_it_were_deleted() -> None:
    async with opened() as engine:
        first = await engine.start(relay, "a", 1)
        for word in ("one", "two"):
            await first.signal(go, word)
        assert await first.result() == "two"
        for whom in ("anna", "bert"):
            await engine.options(reuse="allow").run(greet, "a", whom)

        assert await engine.delete("a", 3)
        assert await first.result() == "two"
        assert await engine.delete("a", 4)
        assert await first.result() == "two"

        assert await engine.delete("a", 2)
        with pytest.raises(RunNotFound):
            await first.result()


@in_loop
async def test_every_replica_deletes_and_any_of_them_may_be_asked() -> None:
    async with three(greet, waits) as (group, (first, second, third)):
        for word in "ab":
            await first.engine.run(greet, word, "anna")
        await second.engine.start(waits, "open")

        assert await second.engine.delete("a")
        assert not await third.engine.delete("a", 1)
        assert not await third.engine.delete("a")
        with pytest.raises(StillRunning):
            await third.engine.delete("open")
        with pytest.raises(RunNotFound, match="no run has the ID 'c'"):
            await third.engine.delete("c")

        group.elect(second)
        await group.settle()
        assert [row.id async for row in first.engine.runs()] == ["open", "b"]
        assert (await third.engine.start(greet, "a", "again")).ordinal == 2


def test_a_simulated_crash_does_not_bring_a_deleted_run_back() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(greet, "a", "anna")
        assert await sim.engine.delete("a")
        await sim.crash()

        with pytest.raises(RunNotFound):
            await sim.engine.tree("a")
        assert (await sim.engine.start(greet, "a", "bert")).ordinal == 2

    Simulator([greet], seed=1).run(scenario)


@in_loop
async def test_who_waits_for_the_end_of_a_run_hears_it_though_it_is_deleted_at_once() -> None:
    async with opened() as engine:
        run = await engine.start(waits, "a")
        waiting = asyncio.ensure_future(run.result())
        await asyncio.sleep(0)
        await run.signal(go, "on")
        await until(lambda: _is_deleted(engine, "a"))

        assert await waiting == "on"


async def _is_deleted(engine: Engine, workflow_id: str) -> bool:
    with suppress(StillRunning):
        return await engine.delete(workflow_id)
    return False


@pytest.mark.parametrize("ordinal", [0, -1, 2**53 + 1, 2**64])
@in_loop
async def test_an_ordinal_that_no_run_can_have_is_refused_and_the_engine_goes_on(
    tmp_path: Path, ordinal: int
) -> None:
    async with opened(tmp_path) as engine:
        await engine.run(greet, "a", "anna")
        for asking in (engine.delete("a", ordinal), engine.tree("a", ordinal)):
            with pytest.raises(ValueError, match="runs of an ID are counted from 1"):
                await asking
        assert await engine.delete("a", 1)


@in_loop
async def test_a_handle_does_not_ask_for_each_deleted_run_behind_its_own() -> None:
    async with opened() as engine:
        for _ in range(50):
            await engine.options(reuse="allow").run(greet, "a", "you")
            await engine.delete("a")
        table, statements = engine.runtime.core.table, []
        await until(lambda: not table.is_gone("a", 50))
        engine.runtime.backend.stored.database.connection.set_trace_callback(statements.append)

        assert table.follow("a", 1) is None
        assert len(statements) < 10
