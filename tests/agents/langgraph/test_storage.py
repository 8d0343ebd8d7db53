"""What a long conversation stores, and that it is encrypted."""

import asyncio
import os
import random
import re

import pytest
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import interrupt

import fusee
from fusee.integrations.langgraph import run_graph
from tests.agents.langgraph.programs import THREAD, sequence
from tests.agents.langgraph.support import workflow_of
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.waiting import until

MB = 1_000_000


def say(state, size=2000):
    text = random.Random(len(state["messages"])).randbytes(size // 2).hex()
    return {"messages": [("ai", text)]}


def looping(turn, turns):
    graph = StateGraph(MessagesState).add_node("turn", turn).add_edge(START, "turn")
    more = lambda state: END if len(state["messages"]) >= turns else "turn"  # noqa: E731
    return graph.add_conditional_edges("turn", more).compile()


async def in_one_step(ctx, turns):
    return await run_graph(ctx, looping(say, turns), {"messages": []})


async def in_subgraphs(ctx, turns):
    return await run_graph(ctx, looping(sequence(MessagesState, say=say), turns), {"messages": []})


async def with_questions(ctx, turns):
    graph = looping(lambda state: interrupt("next?") or say(state), turns)
    return await run_graph(ctx, graph, {"messages": []}, on_interrupt=lambda _: ctx.sleep(1))


async def on_a_thread(ctx, turns):
    graph = sequence(MessagesState, say=say)
    for _ in range(turns):
        state = await run_graph(ctx, graph, {"messages": []}, THREAD)
    return state


async def passing_the_history(ctx, turns):
    graph, state = sequence(MessagesState, say=say), {"messages": []}
    for _ in range(turns):
        state = await run_graph(ctx, graph, state)
    return state


STYLES = [in_one_step, in_subgraphs, with_questions, on_a_thread, passing_the_history]


async def stored_bytes(style, turns):
    async def converse(ctx):
        return len((await style(ctx, turns))["messages"])

    async with opened(flow := workflow_of(converse)) as world:
        assert await world.finish((await world.engine.start(flow, "r")).result()) == turns
    return sum(len(group) for ticket in world.log for group in ticket)


@pytest.mark.parametrize("style", STYLES)
@in_loop
async def test_100_turns_of_2_kb_take_at_most_1_mb(style):
    few, many = await stored_bytes(style, 25), await stored_bytes(style, 100)

    assert many <= 1 * MB
    assert many <= 4.4 * few


@pytest.mark.slow
@in_loop
async def test_1000_turns_take_at_most_twelve_times_as_much():
    assert await stored_bytes(in_one_step, 1000) <= 12 * await stored_bytes(in_one_step, 100)


@in_loop
async def test_a_write_of_several_items_survives_a_crash_between_them():
    graph = sequence(MessagesState, large=lambda state: say(state, 2 * MB), small=say)

    async def converse(ctx):
        output = await run_graph(ctx, graph, {"messages": []})
        return [len(message.text) for message in output["messages"]]

    async with opened(flow := workflow_of(converse)) as whole:
        await (await whole.engine.start(flow, "r")).result()
    large = [index for index, ticket in enumerate(whole.log) if sum(map(len, ticket)) > MB // 2]
    assert len(large) > 2
    for index in large:
        async with opened(flow, log=whole.log[: index + 1]) as world:
            assert await world.engine.get(flow, "r").result() == [2 * MB, 2000]


def readable_parts(directory):
    """Return the records of a graph's progress that the files of a directory show."""
    data = b"".join(path.read_bytes() for path in directory.rglob("*") if path.is_file())
    return re.findall(rb'\["r/1/1",\d+,true,"[^"]*"\]', data)


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_checkpoints_are_encrypted_and_a_restart_reads_them(key, tmp_path):
    entered = []

    async def cut_off(state):
        entered.append(state["messages"][-1].content)
        await asyncio.sleep(3600 if len(entered) == 1 else 0)

    graph = sequence(MessagesState, say=lambda _: {"messages": [os.urandom(8).hex()]}, cut=cut_off)

    async def converse(ctx):
        return (await run_graph(ctx, graph, {"messages": []}))["messages"][-1].content

    flow = workflow_of(converse)
    settings = {"workflows": [flow], "key": key, "drain": 0}
    async with fusee.Engine.open(tmp_path, **settings) as engine:
        await engine.start(flow, "r")
        await until(lambda: entered)
    is_readable = bool(readable_parts(tmp_path))
    async with fusee.Engine.open(tmp_path, **settings) as engine:
        assert [await engine.get(flow, "r").result()] * 2 == entered

    assert is_readable == (key is None)
