"""Graphs on a standalone engine, in a group, and on a worker of a server."""

import asyncio
from contextlib import asynccontextmanager

import pytest

import fusee
from fusee.integrations.langgraph import run_graph
from fusee.server import Server
from tests.agents.kills import MODES
from tests.agents.langgraph.programs import PROGRAMS, asking, effect, node, sequence
from tests.agents.langgraph.support import effects
from tests.support.aio import in_loop
from tests.support.groups.clusters import replicas
from tests.support.memory_worlds import opened
from tests.support.waiting import until


async def hang_once(state):
    """Never end the first call of each test."""
    effect("hang")
    if hang_once.is_first:
        hang_once.is_first = False
        await asyncio.Event().wait()
    return {"done": ["hang"]}


hanging = sequence(a=node("a"), inner=sequence(x=node("x"), hang=hang_once), b=asking("ok"))


@pytest.fixture(autouse=True)
def first_call():
    hang_once.is_first = True


@fusee.workflow
async def program(ctx: fusee.Context, name: str):
    return await PROGRAMS[name].durable(ctx)


@fusee.workflow
async def hangs(ctx: fusee.Context) -> list[str]:
    output = await run_graph(ctx, hanging, {"done": []}, on_interrupt=lambda _: ctx.sleep(0.001))
    return output["done"]


@asynccontextmanager
async def engine_in(mode, place):
    workflows = [program, hangs]
    if mode == "standalone":
        async with fusee.Engine.open(place, workflows=workflows) as engine:
            yield engine
    elif mode == "group":
        async with replicas(place, *workflows) as group:
            yield group.engines[await group.primary()]
    else:
        async with (
            Server.open(place / "data", socket=place / "s", lease=600),
            fusee.Engine.open(f"fusee+unix://{place / 's'}", workflows=workflows) as worker,
        ):
            yield worker


DONE = ["a", "a", "x", "hang", "ok=None"]


@pytest.mark.parametrize("mode", MODES)
@in_loop
async def test_sync_nodes_subgraphs_and_sends_give_the_plain_result(mode, tmp_path):
    async with engine_in(mode, tmp_path) as engine:
        for name in ("sync nodes", "sync subgraph", "subgraph", "send"):
            run = await engine.start(program, name.replace(" ", "-"), name)

            assert await run.result() == await PROGRAMS[name].plain()


@pytest.mark.parametrize("mode", MODES)
@in_loop
async def test_a_cancelled_graph_stops_and_a_reset_begins_it_again(mode, tmp_path):
    with effects() as seen:
        async with engine_in(mode, tmp_path) as engine:
            run = await engine.start(hangs, "r")
            await until(lambda: "hang" in seen)
            await run.cancel()
            with pytest.raises(fusee.WorkflowCancelled):
                await run.result()

            assert await (await run.reset(to=1, repeat_effects=True)).result() == DONE
    assert seen == ["a", "x", "hang", "a", "x", "hang", "ok=None"]


@in_loop
async def test_the_next_primary_goes_on_at_the_running_node(tmp_path):
    with effects() as seen:
        async with replicas(tmp_path, hangs) as group:
            primary = await group.primary()
            await group.engines[primary].start(hangs, "r")
            await until(lambda: "hang" in seen)
            await group.close(primary, drain=0)

            successor = group.engines[await group.primary(but=primary)]
            assert await successor.get(hangs, "r").result() == DONE
    assert seen == ["a", "x", "hang", "hang", "ok=None"]


@pytest.mark.stays("it sets the format level of the log")
@pytest.mark.parametrize("level", [5, 6, 7])
@in_loop
async def test_a_run_of_an_older_format_level_goes_on_after_the_upgrade(level):
    with effects() as seen:
        async with opened(hangs) as first:
            first.core.log.format_level = level
            await first.engine.start(hangs, "r")
            await until(lambda: "hang" in seen)
        async with opened(hangs, log=first.log, strict=True) as second:
            assert await second.finish(second.engine.get(hangs, "r").result()) == DONE
    assert seen == ["a", "x", "hang", "hang", "ok=None"]
