"""A graph together with the other features: errors, deploys, resets, cancellation and the page."""

import asyncio
import threading
from typing import Annotated, TypedDict

import httpx
import pydantic
import pytest
from langchain_core.messages import HumanMessage
from langgraph.channels import UntrackedValue
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.errors import GraphRecursionError
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, Send

import fusee
from fusee.integrations.langgraph import idempotency_key, run_graph
from fusee.testing import Faults, Simulator, across_seeds
from tests.agents.langgraph.programs import (
    ABC,
    PROGRAMS,
    THREAD,
    State,
    asking,
    branches,
    effect,
    node,
    routed,
    sequence,
)
from tests.agents.langgraph.support import effects, items_of, tokens, workflow_of
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.waiting import until
from tests.support.web_token import authorization

EMPTY = {"done": []}


def asks_by_signal(graph, **options):
    async def converse(ctx):
        output = await run_graph(
            ctx.options(**options), graph, EMPTY, on_interrupt=lambda _: ctx.wait_for("answer")
        )
        return output["done"]

    return workflow_of(converse)


async def result_of(function):
    flow = workflow_of(function)
    async with opened(flow) as world:
        return await world.finish((await world.engine.start(flow, "r")).result())


async def waiting(run):
    """Wait until a run waits for its answer, and return the position of that wait."""
    journal = await until(run.journal, lambda entries: entries and entries[-1].name == "answer")
    return journal[-1].position


def failing_once(label):
    failures = [ConnectionError("down")]

    async def run(state):
        effect(label)
        if failures:
            raise failures.pop()
        return {"done": [label]}

    return run


def blocking(label, entered):
    async def run(state):
        effect(label)
        entered.set()
        await asyncio.Event().wait()

    return run


def with_keys(label):
    return label, idempotency_key()


# ---------------------------------------------------------------- errors, retries and resets


@in_loop
async def test_a_retry_policy_goes_on_at_the_failed_node_with_its_key():
    flow = asks_by_signal(sequence(a=node("a"), b=failing_once("b")), retry=fusee.Retry(2))
    with effects(with_keys) as seen:
        async with opened(flow) as world:
            run = await world.engine.start(flow, "r")

            assert await world.finish(run.result()) == ["a", "b"]
    assert [label for label, _ in seen] == ["a", "b", "b"]
    assert seen[0][1] != seen[1][1] == seen[2][1]


@in_loop
async def test_a_retry_of_the_run_goes_on_and_a_reset_begins_again_with_new_keys(tmp_path):
    flow = asks_by_signal(sequence(a=node("a"), b=failing_once("b"), c=failing_once("c")))
    with effects(with_keys) as seen:
        async with fusee.Engine.open(tmp_path, workflows=[flow]) as engine:
            run = await engine.start(flow, "a/b")
            for _ in range(2):
                with pytest.raises(fusee.WorkflowFailed, match="ConnectionError: down"):
                    await run.result()
                run = await run.retry()
            assert await run.result() == ["a", "b", "c"]
            run = await run.reset(to=1, repeat_effects=True)
            assert await run.result() == ["a", "b", "c"]

    assert [label for label, _ in seen] == [*"abbcc", *"abc"]
    assert len(set(seen)) == len({key for _, key in seen}) == 6


@in_loop
async def test_a_reset_and_a_fork_at_a_question_take_another_answer(tmp_path):
    flow = asks_by_signal(sequence(a=node("a"), b=asking("ok")))
    with effects(with_keys) as seen:
        async with fusee.Engine.open(tmp_path, workflows=[flow]) as engine:
            run = await engine.start(flow, "r")
            position = await waiting(run)
            await run.signal("answer", "first")
            assert await run.result() == ["a", "ok=first"]
            for answer, new_id in (("reset", None), ("fork", "f")):
                run = await run.reset(
                    to=position, new_id=new_id, reapply="none", repeat_effects=True
                )
                await run.signal("answer", answer)

                assert await run.result() == ["a", f"ok={answer}"]
    assert len(seen) == len({key for _, key in seen}) == 4


@in_loop
async def test_the_workflow_catches_an_error_and_the_thread_is_as_before_that_call():
    graph = sequence(a=node("a"), b=failing_once("b"))

    async def converse(ctx):
        with pytest.raises(ConnectionError):
            await run_graph(ctx, graph, {"done": ["lost"]}, THREAD)
        with pytest.raises(GraphRecursionError):
            await run_graph(ctx, routed(), EMPTY, {"recursion_limit": 2})
        return await run_graph(ctx, graph, {"done": ["kept"]}, THREAD)

    with effects(with_keys) as seen:
        assert await result_of(converse) == {"done": ["kept", "a", "b"]}
    assert len({key for _, key in seen}) == len(seen)


@in_loop
async def test_a_cancellation_stops_the_running_node_and_starts_no_other():
    entered, stopped = asyncio.Event(), asyncio.Event()

    async def slow(state):
        entered.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()

    flow = asks_by_signal(sequence(inner=sequence(slow=slow), b=node("b")))
    with effects() as seen:
        async with opened(flow) as world:
            run = await world.engine.start(flow, "r")
            await entered.wait()
            await run.cancel()

            with pytest.raises(fusee.WorkflowCancelled):
                await run.result()
    assert stopped.is_set()
    assert seen == []


def finishing_late(label, entered, seconds):
    async def run(state):
        entered.append(label)
        await fusee.current_step().wait_draining()
        await asyncio.sleep(seconds)
        return {"done": [effect(label)]}

    return run


def gathering(*graphs):
    async def run(state):
        try:
            outputs = await asyncio.gather(*(graph.ainvoke(EMPTY) for graph in graphs))
        except Exception:
            return {"done": ["fallback"]}
        return {"done": [label for output in outputs for label in output["done"]]}

    return run


@pytest.mark.parametrize("is_nested", [False, True])
@in_loop
async def test_a_closing_engine_lets_running_nodes_finish_and_starts_no_other(is_nested, tmp_path):
    entered = []
    quick, slow = finishing_late("quick", entered, 0), finishing_late("slow", entered, 0.1)
    graph, expected = branches(quick, slow), ["quick", "slow", "join"]
    if is_nested:
        inner = sequence(quick=quick, x=node("x")), sequence(slow=slow, y=node("y"))
        graph, expected = sequence(both=gathering(*inner)), ["quick", "x", "slow", "y"]
    flow = asks_by_signal(graph)

    with effects() as seen:
        async with fusee.Engine.open(tmp_path, workflows=[flow], drain=3600) as engine:
            await engine.start(flow, "r")
            await until(lambda: len(entered) == 2)
        assert seen == ["quick", "slow"]
        async with fusee.Engine.open(tmp_path, workflows=[flow]) as engine:
            assert await engine.get(flow, "r").result() == expected
    assert sorted(seen) == sorted(expected)


# ---------------------------------------------------------------- deploys


def sending(name):
    graph = StateGraph(State).add_node(name, asking("ok"))
    return graph.add_conditional_edges(START, lambda _: [Send(name, EMPTY)]).compile()


def joining(name):
    graph = StateGraph(State).add_node("a", node("a")).add_node("b", asking("ok"))
    graph.add_node("x", node("x")).add_node(name, node("join")).add_edge("x", "b")
    return graph.add_edge(START, "a").add_edge(START, "x").add_edge(["a", "b"], name).compile()


def beside_a_question(name):
    graph = StateGraph(State).add_sequence([("a", node("a")), (name, node("next"))])
    return graph.add_node("b", asking("ok")).add_edge(START, "a").add_edge(START, "b").compile()


@pytest.mark.parametrize(
    ("build", "name"),
    [
        (lambda name: sequence(a=node("a"), **{name: asking("ok")}), "'old'"),
        (lambda name: sequence(inner=sequence(**{name: asking("ok")})), "'inner/old'"),
        (sending, "'old'"),
        (joining, "'old'"),
        (beside_a_question, "'old'"),
    ],
)
@in_loop
async def test_a_run_is_held_while_a_node_that_it_needs_is_gone(build, name):
    old, new = asks_by_signal(build("old")), asks_by_signal(build("new"))
    async with opened(old) as first:
        await waiting(await first.engine.start(old, "r"))
    async with opened(new, log=first.log) as second:
        run = second.engine.get(new, "r")
        await run.signal("answer", "yes")
        info = await until(run.describe, lambda info: info.held)
    async with opened(old, log=second.log) as third:
        assert "ok=yes" in await third.engine.get(old, "r").result()

    assert info.held == "diagnostic:graph-node-missing"
    assert f"must go on at {name}, but has no such node" in info.held_text


@in_loop
async def test_a_run_that_was_cut_off_needs_only_its_running_node():
    entered = asyncio.Event()
    old = asks_by_signal(sequence(a=node("a"), b=blocking("b", entered), c=node("c")))
    async with opened(old) as first:
        await first.engine.start(old, "r")
        await entered.wait()
    lacking, other = asks_by_signal(sequence(a=node("a"))), sequence(b=node("b"), d=node("d"))

    async with opened(lacking, log=first.log) as second:
        await until(second.engine.get(lacking, "r").describe, lambda info: info.held)
    async with opened(flow := asks_by_signal(other), log=second.log, strict=True) as third:
        assert await third.engine.get(flow, "r").result() == ["a", "b", "d"]
    accepted = {"graph-node-missing": "warn"}
    async with opened(lacking, log=second.log, diagnostics=accepted) as fourth:
        assert await fourth.engine.get(lacking, "r").result() == ["a"]


@in_loop
async def test_a_run_that_has_passed_a_removed_node_is_not_held():
    def deployed(graph):
        async def converse(ctx):
            await run_graph(ctx, graph, EMPTY, on_interrupt=lambda _: asyncio.sleep(0))
            return await ctx.wait_for("answer")

        return workflow_of(converse)

    async with opened(old := deployed(joining("old"))) as first:
        await waiting(await first.engine.start(old, "r"))
    async with opened(new := deployed(sequence(**ABC)), log=first.log, strict=True) as second:
        await second.engine.get(new, "r").signal("answer", 7)

        assert await second.engine.get(new, "r").result() == 7


@in_loop
async def test_a_deploy_that_joins_two_threads_holds_the_run():
    def deployed(second_thread):
        async def converse(ctx):
            for thread_id in ("one", second_thread):
                await run_graph(ctx, sequence(**ABC), EMPTY, {"thread_id": thread_id})
            await ctx.wait_for("answer")

        return workflow_of(converse)

    async with opened(old := deployed("two")) as first:
        await waiting(await first.engine.start(old, "r"))
    async with opened(new := deployed("one"), log=first.log) as second:
        info = await until(second.engine.get(new, "r").describe, lambda info: info.held)

    assert info.held == "nondeterminism"
    assert "restore its thread_id" in info.held_text


# ---------------------------------------------------------------- values


class Plan(TypedDict):
    steps: list[str]


@in_loop
async def test_a_change_in_place_is_in_the_next_checkpoint():
    graph = sequence(Plan, change=lambda state: state["steps"].append("done"), ask=asking("ok"))

    async def converse(ctx):
        return await run_graph(ctx, graph, {"steps": []}, on_interrupt=lambda _: ctx.sleep(1))

    assert await result_of(converse) == {"steps": ["done"]}


class Order(pydantic.BaseModel):
    item: str


class Shop(TypedDict):
    order: Order
    lock: Annotated[object, UntrackedValue]


@in_loop
async def test_a_graph_keeps_its_serializer_context_and_types_but_no_untracked_value():
    def rename(state, runtime, config):
        item = f"{state['order'].item} {runtime.context['shop']} {config['configurable']['size']}"
        return {"order": Order(item=item), "lock": threading.Lock()}

    unused = InMemorySaver(serde=JsonPlusSerializer(allowed_msgpack_modules=[Order]))
    graph = sequence(Shop, {"checkpointer": unused}, rename=rename)

    async def converse(ctx):
        given, config = {"order": Order(item="tea")}, {"configurable": {"size": "L"}}
        output = await run_graph(ctx, graph, given, config, context={"shop": "Oslo"})
        return output == {"order": Order(item="tea Oslo L")}

    assert await result_of(converse)
    assert not unused.storage


@in_loop
async def test_strict_deserialization_accepts_the_types_of_the_schema(monkeypatch):
    monkeypatch.setattr("langgraph.checkpoint.serde._msgpack.STRICT_MSGPACK_ENABLED", True)
    monkeypatch.setattr("langgraph._internal._serde.STRICT_MSGPACK_ENABLED", True)
    saver = InMemorySaver(serde=JsonPlusSerializer())
    graph = sequence(Shop, {"checkpointer": saver}, keep=lambda state: state)

    async def converse(ctx):
        return await run_graph(ctx, graph, {"order": Order(item="tea")}) == {
            "order": Order(item="tea")
        }

    assert await result_of(converse)


@pytest.mark.usefixtures("no_warning_is_logged")
@in_loop
async def test_the_workflows_own_messages_stay_unchanged_and_replay_with_strict():
    def shout(state):
        state["messages"][0].content = "HELLO"
        return {"messages": state["messages"]}

    async def converse(ctx):
        message = HumanMessage("hello")
        output = await run_graph(ctx, sequence(MessagesState, shout=shout), {"messages": [message]})
        await ctx.wait_for("answer")
        return [message.content, output["messages"][0].content]

    async with opened(flow := workflow_of(converse), strict=True) as first:
        await waiting(run := await first.engine.start(flow, "r"))
        entry = (await run.journal())[0]
    async with opened(flow, log=first.log, strict=True) as second:
        await (run := second.engine.get(flow, "r")).signal("answer", 1)

        assert await second.finish(run.result()) == ["hello", "HELLO"]
    assert entry.name == "graph"
    assert entry.input == '{"input":{"messages":[{"content":"hello","role":"human"}]}}'


@in_loop
async def test_parallel_calls_of_one_thread_take_turns_and_others_do_not_meet():
    graph = sequence(a=node("a"))

    async def converse(ctx):
        calls = [("1", THREAD), ("2", THREAD), ("3", None), ("4", None)]
        outputs = [run_graph(ctx, graph, {"done": [name]}, config) for name, config in calls]
        return ["".join(output["done"]) for output in await asyncio.gather(*outputs)]

    assert await result_of(converse) == ["1a", "1a2a", "3a", "4a"]


@in_loop
async def test_a_child_and_a_continued_run_have_threads_of_their_own():
    graph = sequence(a=node("a"))

    @fusee.workflow
    async def chat(ctx: fusee.Context, done: list[str], turns: int) -> list[str]:
        done = (await run_graph(ctx, graph, {"done": done}, THREAD))["done"]
        if turns == 2:
            done = await ctx.child(chat, f"{ctx.info.id}-child", done, 0)
        return ctx.continue_as_new(done, turns - 1) if turns else done

    with effects(with_keys) as seen:
        async with opened(chat) as world:
            assert await (await world.engine.start(chat, "r", [], 2)).result() == ["a"] * 4
    assert len(set(seen)) == 4


@pytest.mark.parametrize(
    ("call", "error", "text"),
    [
        (lambda ctx, _: run_graph(ctx, StateGraph(State), EMPTY), TypeError, r"its compile\(\)"),
        (lambda _, graph: run_graph(graph, EMPTY, None), TypeError, "context first"),
        (lambda ctx, graph: run_graph(ctx, graph, EMPTY, tokens="t"), TypeError, "pass a stream"),
        (lambda ctx, graph: run_graph(ctx.options(pool="p"), graph, EMPTY), TypeError, "no pool"),
        (lambda ctx, graph: run_graph(ctx, graph, Command(resume=1)), ValueError, "thread_id"),
        (
            lambda ctx, graph: run_graph(ctx, graph, None, {"checkpoint_id": "1"}),
            ValueError,
            "reset the run",
        ),
    ],
)
@in_loop
async def test_a_wrong_call_is_refused_before_its_step(call, error, text):
    async def converse(ctx):
        with pytest.raises(error, match=text):
            await call(ctx, sequence(**ABC))
        return ctx.journal_size()

    assert await result_of(converse) == 0


def test_a_key_needs_a_durable_graph():
    with pytest.raises(RuntimeError, match="only in a graph that run_graph"):
        sequence(a=lambda _: idempotency_key()).invoke(EMPTY)


# ---------------------------------------------------------------- watching a graph


@in_loop
async def test_a_question_holds_no_step_and_readers_see_which_nodes_run():
    graph = sequence(a=node("a"), team=branches(node("l"), asking("ok")))
    flow = asks_by_signal(graph)
    async with opened(flow) as world:
        run = await world.engine.start(flow, "r")
        await waiting(run)
        assert not world.engine.runtime.runner.running
        await run.signal("answer", "yes")

        shown = await items_of(run, "langgraph.nodes")
    both = ["team/left", "team/right"]
    assert shown == [["a"], ["team"], both, ["team"], both, ["team/join"]]


@in_loop
async def test_the_page_shows_the_running_node_and_no_checkpoint():
    entered = asyncio.Event()
    flow = asks_by_signal(sequence(a=node("a"), look_up=blocking("b", entered)))
    async with fusee.Engine.open(":memory:", workflows=[flow], drain=0) as engine:
        await engine.start(flow, "r")
        await entered.wait()
        transport = httpx.ASGITransport(engine.web)
        async with httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
            page = (await client.get("/run?id=r", headers=authorization())).text

    assert "look_up" in page
    assert 'id="stream-langgraph.nodes"' in page
    assert 'id="stream-fusee.langgraph"' not in page


@pytest.mark.parametrize("name", ["approval", "subgraph", "sync nodes"])
@across_seeds(10)
def test_a_graph_runs_in_the_simulator(name, seed):
    program = PROGRAMS[name]
    flow = workflow_of(lambda ctx: program.durable(ctx, tokens))
    sim = Simulator([flow], seed=seed, faults=Faults(crash=0.2, evict=0.2))

    async def scenario(sim):
        return await (await sim.engine.start(flow, "r")).result()

    assert sim.run(scenario) == asyncio.run(program.plain())
