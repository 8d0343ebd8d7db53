"""`run_graph` keeps LangGraph's own rules across attempts, crashes and deploys."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypedDict
from zoneinfo import ZoneInfo

import pydantic
import pytest
from langgraph.errors import GraphRecursionError, NodeError
from langgraph.graph import END, START, StateGraph
from langgraph.types import Command, interrupt

import fusee
from fusee.integrations.langgraph import graph_state, run_graph
from tests.agents.langgraph.programs import THREAD, State, asking, effect, node, sequence
from tests.agents.langgraph.support import effects, workflow_of
from tests.agents.langgraph.test_runs import EMPTY, asks_by_signal, result_of, waiting
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.run_levels import started_at
from tests.support.waiting import until


@in_loop
async def test_a_crash_in_an_error_handler_repeats_only_the_handler():
    def charge(state):
        raise ConnectionError(effect("charge"))

    def release(state):
        logs.append(list(world.log))
        return Command(update={"done": [effect("release")]}, goto=END)

    graph = StateGraph(State).add_node(charge, error_handler=release).add_edge(START, "charge")
    flow, logs = asks_by_signal(graph.compile()), []
    async with opened(flow) as world:
        await world.engine.run(flow, "r")

    with effects() as seen:
        async with opened(flow, log=logs[0]) as world:
            assert await world.engine.get(flow, "r").result() == ["release"]
    assert seen == ["release"]


class DeclinedError(ValueError):
    def __init__(self, code):
        super().__init__(f"declined: {code}")
        self.code = code


@in_loop
async def test_an_error_handler_gets_the_exception_also_after_a_crash():
    def charge(state):
        raise DeclinedError(51) from TimeoutError()

    def release(state, error: NodeError):
        logs.append(list(world.log))
        errors.append(error.error)
        return Command(update={"done": ["release"]}, goto=END)

    graph = StateGraph(State).add_node(charge, error_handler=release).add_edge(START, "charge")
    flow, logs, errors = asks_by_signal(graph.compile()), [], []
    async with opened(flow) as world:
        await world.engine.run(flow, "r")
    async with opened(flow, log=logs[0]) as world:
        await world.engine.get(flow, "r").result()

    seen = [(type(one), str(one), one.code, type(one.__cause__)) for one in errors]
    assert seen == [(DeclinedError, "declined: 51", 51, TimeoutError)] * 2


@pytest.mark.parametrize("fails_every", [0, 3])
@in_loop
async def test_the_recursion_limit_counts_across_attempts_and_is_not_retried(fails_every):
    calls = []

    def think(state):
        calls.append(None)
        if fails_every and len(calls) % fails_every == 0:
            raise ConnectionError
        return {"done": [effect("think")]}

    graph = StateGraph(State).add_node(think).add_edge(START, "think").add_edge("think", "think")

    async def converse(ctx):
        retrying = ctx.options(retry=fusee.Retry(9))
        with pytest.raises(GraphRecursionError):
            await run_graph(retrying, graph.compile(), EMPTY, {"recursion_limit": 5})

    with effects() as seen:
        await result_of(converse)

    assert len(seen) == 5


def parallel(after, other="ok"):
    graph = StateGraph(State).add_node("fraud", node("fraud")).add_node("stock", asking(other))
    graph.add_node("pay", node("pay")).add_node("audit", node("audit")).add_edge("audit", "pay")
    for name in ("fraud", "stock"):
        graph.add_edge(START, name).add_edge(name, after)
    return graph.compile()


def typed(**fields):
    schema = pydantic.create_model("Order", done=(list[str], []), **fields)
    return sequence(schema, a=lambda state: {"done": [interrupt("ok")]})


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        (parallel("pay"), parallel("audit"), "graph-changed"),
        (typed(), typed(region=(str, ...)), "graph-changed"),
        (sequence(old=asking("ok")), sequence(new=asking("ok")), "graph-node-missing"),
    ],
)
@in_loop
async def test_a_changed_graph_fails_the_deploy_check_and_holds_the_run(old, new, code, tmp_path):
    old, new = asks_by_signal(old), asks_by_signal(new)
    async with fusee.Engine.open(tmp_path, workflows=[old], build="1") as engine:
        await waiting(await engine.start(old, "r"))

    with pytest.raises(fusee.FuseeError, match=code):
        async with fusee.Engine.open(tmp_path, workflows=[new], build="2", deploy_check=True):
            pass
    async with fusee.Engine.open(tmp_path, workflows=[new], build="2") as engine:
        await engine.get(new, "r").signal("answer", "yes")
        info = await until(engine.get(new, "r").describe, lambda info: info.held)

    assert info.held == f"diagnostic:{code}"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (sequence(a=asking("ok"), b=node("b")), sequence(a=asking("ok"), c=node("c"))),
        (parallel("pay"), parallel("pay", "fine")),
        (typed(), typed(region=(str, "EU"))),
    ],
)
@in_loop
async def test_a_change_that_the_thread_fits_holds_no_run(old, new):
    old, new = asks_by_signal(old), asks_by_signal(new)
    async with opened(old) as first:
        await waiting(await first.engine.start(old, "r"))
    async with opened(new, log=first.log) as second:
        await second.engine.get(new, "r").signal("answer", "yes")

        assert "yes" in str(await second.engine.get(new, "r").result())


@dataclass(frozen=True)
class Slot:
    at: datetime
    room: tuple[int, int]


class Plan(TypedDict, total=False):
    slots: Any


@in_loop
async def test_the_output_keeps_its_zones_and_tuples():
    at = datetime(2027, 10, 31, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"), fold=1)
    slots = {"first": (at, [(1, 2)]), "more": [Slot(at, (2, 14))]}

    async def converse(ctx):
        output = await run_graph(ctx, sequence(Plan, a=lambda _: {"slots": slots}), {})
        return repr(output["slots"])

    assert await result_of(converse) == repr(slots)


@in_loop
async def test_the_output_of_an_older_run_stays_as_langgraph_stores_it():
    async def converse(ctx):
        output = await run_graph(ctx, sequence(Plan, a=lambda _: {"slots": (1, 2)}), {})
        return repr(output["slots"])

    with started_at(8):
        assert await result_of(converse) == "[1, 2]"


@in_loop
async def test_a_query_reads_the_state_of_a_waiting_graph():
    async def converse(ctx):
        ctx.on_query("done")(lambda: graph_state(ctx)["done"])
        graph = sequence(a=node("a"), b=asking("ok"))
        await run_graph(ctx, graph, EMPTY, on_interrupt=lambda _: ctx.wait_for("answer"))

    async with opened(flow := workflow_of(converse)) as world:
        run = await world.engine.start(flow, "r")
        await waiting(run)

        assert await run.query("done") == ["a"]


@in_loop
async def test_an_answer_at_a_breakpoint_goes_to_the_next_question():
    graph = sequence(State, {"interrupt_before": ["b"]}, a=node("a"), b=asking("ok"))

    async def converse(ctx):
        await run_graph(ctx, graph, EMPTY, THREAD)
        return (await run_graph(ctx, graph, Command(resume="yes"), THREAD))["done"]

    assert await result_of(converse) == ["a", "ok=yes"]
