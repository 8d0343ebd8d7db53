"""What a tool changes is recorded or refused, and an approval waits outside of memory."""

import asyncio
import sqlite3
import threading
from contextlib import closing
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial

import pydantic_ai.capabilities
import pytest
from pydantic import BaseModel, SecretStr
from pydantic_ai import (
    Agent,
    CustomEvent,
    DeferredToolRequests,
    DeferredToolResults,
    ModelRetry,
    RunContext,
    Tool,
    ToolCallPart,
    UserError,
)
from pydantic_ai.capabilities import (
    AbstractCapability,
    HandleDeferredToolCalls,
    Hooks,
)
from pydantic_ai.external_events import wait_for_external_event
from pydantic_ai.toolsets import FunctionToolset

import fusee
from fusee.testing import Simulator
from fusee.values.codec.payload import codec_for, register_classes
from tests.agents.pydantic_ai_worlds import (
    durable,
    outcome_of,
    result_after_every_crash,
    scripted,
    started,
    workflow_of,
)
from tests.support.aio import in_loop

pytestmark = pytest.mark.usefixtures("no_warning_is_logged")
ACT = [("act", {})]


class Cart(BaseModel):
    items: dict[str, int] = {}
    _total: int = 0


@dataclass(slots=True)
class Deps:
    notes: list[str] = field(default_factory=list)
    cart: Cart = field(default_factory=Cart)
    other: object = None


class PlainDeps:
    def __init__(self):
        self.notes = []


@pytest.mark.parametrize(
    ("make_deps", "change", "path"),
    [
        (Deps, lambda ctx: ctx.deps.notes.append("x"), "deps.notes"),
        (Deps, lambda ctx: ctx.deps.cart.items.update(tea=1), "deps.cart.items.tea"),
        (Deps, lambda ctx: setattr(ctx.deps.cart, "_total", 1), "deps.cart._total"),
        (Deps, lambda ctx: setattr(ctx.deps, "other", 1), "deps.other"),
        (Deps, lambda ctx: ctx.tool_manager.ctx.deps.notes.append("x"), "deps.notes"),
        (PlainDeps, lambda ctx: ctx.deps.notes.append("x"), "deps.notes"),
        (dict, lambda ctx: ctx.deps.update(seen=None), "deps.seen"),
        (set, lambda ctx: ctx.deps.add(1), "deps"),
        (Deps, lambda ctx: ctx.metadata.update(user="eve"), "metadata.user"),
        (Deps, lambda ctx: ctx.messages.pop(), "messages"),
        (Deps, lambda ctx: setattr(ctx.messages[0].parts[0], "content", "x"), "messages"),
    ],
)
@in_loop
async def test_a_change_that_a_replay_would_lose_is_refused(make_deps, change, path):
    def act(ctx: RunContext) -> None:
        change(ctx)

    agent = durable(scripted(ACT), tools=[act], options={"tool_retry": fusee.Retry(3)})

    async def converse(ctx):
        deps, metadata = make_deps(), {"user": "ada"}
        with pytest.raises(UserError) as refusal:
            await agent.run("go", deps=deps, metadata=metadata)
        assert getattr(deps, "__dict__", deps) == getattr(make_deps(), "__dict__", make_deps())
        assert metadata == {"user": "ada"}
        return str(refusal.value)

    message, steps = await outcome_of(converse)

    assert f"'helper.tool.act' changed ctx.{path}. " in message
    assert steps[-1].attempts == 1


@in_loop
async def test_a_tool_in_workflow_code_changes_deps_durably():
    async def fetch() -> str:
        return "tea"

    async def act(ctx: RunContext[Deps]) -> None:
        ctx.deps.notes.append(await fusee.current_context().step(fetch))

    agent = durable(scripted(ACT, ACT), tools=[Tool(act, durable=False)])

    async def converse(ctx):
        await agent.run("go", deps=(deps := Deps()))
        return deps.notes

    assert await result_after_every_crash(converse) == ["tea", "tea"]


@in_loop
async def test_a_client_in_deps_is_refused_before_any_step_unless_it_is_shared():
    async def act(ctx: RunContext[Deps]) -> str:
        (number,) = ctx.deps.other["database"].execute("select 7").fetchone()
        return f"{number} {len(ctx.deps.other['key'].get_secret_value())} {ctx.prompt}"

    def converse_with(shared):
        agent = durable(scripted(ACT), tools=[act], options={"shared": shared})

        async def converse(ctx):
            deps = Deps(other={"database": database, "key": SecretStr("hunter2")})
            settings = {"extra_headers": {"X-Account": "hunter2"}}
            return (await agent.run("go", deps=deps, model_settings=settings)).output

        return converse

    with closing(sqlite3.connect(":memory:")) as database:
        refusal, no_steps = await outcome_of(converse_with([]))
        result, steps = await outcome_of(converse_with([sqlite3.Connection]))

    assert "ctx.deps.other.database" in str(refusal)
    assert "shared=[Connection]" in str(refusal)
    assert no_steps == []
    assert result == "got ['7 7 go']"
    assert not any("hunter2" in step.input for step in steps)


class Client:
    def __init__(self):
        self.lock = threading.Lock()


def cyclic():
    deps = Deps()
    deps.other = deps
    return deps


@pytest.mark.parametrize(
    ("given", "refusal"),
    [
        (lambda: {"deps": Client()}, "shared=[Client]"),
        (lambda: {"deps": cyclic()}, "contains itself"),
        (lambda: {"metadata": {"client": Client()}}, "ctx.metadata.client"),
    ],
)
@in_loop
async def test_a_context_that_has_no_copy_is_refused_without_retries(given, refusal):
    agent = durable(scripted())

    async def converse(ctx):
        await agent.run("go", **given())

    error, steps = await outcome_of(converse)

    assert refusal in str(error)
    assert sum(step.attempts for step in steps) <= 1


@dataclass
class Count:
    calls: int = 0


CapabilityState = getattr(pydantic_ai.capabilities, "CapabilityState", None)
has_state = pytest.mark.skipif(CapabilityState is None, reason="this version has no such state")


@has_state
@in_loop
async def test_the_state_of_a_capability_is_recorded():
    @dataclass
    class Counter(AbstractCapability):
        count = CapabilityState(Count, tool_access="copy")
        id: str = "counter"

        def get_toolset(self):
            async def act(ctx: RunContext) -> int:
                self.count(ctx).calls += 1
                return self.count(ctx).calls

            return FunctionToolset([act], id="counter")

    assert await result_after_every_crash(durable(scripted(ACT, ACT), Counter())) == "got [1, 2]"


@has_state
@in_loop
async def test_a_hook_that_a_tool_sets_off_cannot_change_unrecorded_state():
    class Budget(AbstractCapability):
        count = CapabilityState(Count)

        async def after_tool_execute(self, ctx, *, result, **call):
            self.count(ctx).calls += 1
            return result

    async def outer(ctx: RunContext) -> str:
        return await ctx.tool_manager.handle_call(ToolCallPart("act", {}))

    error, _ = await outcome_of(durable(scripted([("outer", {})]), Budget(), tools=[outer, act]))

    assert "not available inside a durable step" in str(error)


@in_loop
async def test_emitted_events_and_enqueued_messages_come_once_after_every_crash():
    async def act(ctx: RunContext) -> None:
        await ctx.emit(Progress(percent=50))
        ctx.enqueue("also this")

    agent = durable(scripted(ACT), tools=[act])

    @dataclass(kw_only=True)
    class Progress(CustomEvent, name="defined_after_the_agent"):
        percent: int

    async def converse(ctx):
        seen = []

        async def handle(_, events):
            seen.extend([e.percent async for e in events if isinstance(e, Progress)])

        result = await agent.run("go", event_stream_handler=handle)
        return seen, result.all_messages_json().count(b"also this")

    assert await result_after_every_crash(converse) == ([50], 1)


@in_loop
async def test_the_event_handler_of_the_capability_runs_in_steps():
    kinds = []

    async def handle(ctx, events):
        kinds.extend([(event.event_kind, fusee.current_step().key) async for event in events])

    agent = durable(scripted(ACT), tools=[act], options={"event_stream_handler": handle})

    _, steps = await outcome_of(agent)

    assert {"part_delta", "function_tool_call", "function_tool_result"} <= dict(kinds).keys()
    assert {step.name for step in steps} == {"helper.model", "helper.event", "helper.tool.act"}


async def act() -> str:
    return "done"


def approving(handler, **options):
    tools = [Tool(act, requires_approval=True)]
    return durable(scripted(ACT), HandleDeferredToolCalls(handler, **options), tools=tools)


@pytest.mark.parametrize(
    ("decision", "result"),
    [
        (DeferredToolResults(approvals={"call-0-0": True}), "got ['done']"),
        ({"approvals": {"call-0-0": False}}, "got ['The tool call was denied.']"),
    ],
)
def test_an_approval_waits_for_days_outside_of_memory_and_across_a_crash(decision, result):
    tokens, in_memory = [], []

    async def ask(ctx, requests, token):
        tokens.append(token)

    agent = approving(ask)

    async def converse(ctx):
        in_memory.append(True)
        try:
            return (await agent.run("go")).output
        finally:
            in_memory.pop()

    async def scenario(sim):
        run = await sim.engine.start(chat, "chat")
        await sim.advance("3d")
        assert in_memory == []
        await sim.crash()
        (token,) = tokens
        for wrong in (True, {"approvals": {"call-0-0": "yes"}}, {"approved": True}, {}):
            with pytest.raises(fusee.DecodeError):
                await sim.engine.complete(token, wrong)
        with pytest.raises(fusee.DecodeError, match=r"waits for the approvals \['call-0-0'\]"):
            await sim.engine.complete(token, {"approvals": {"act": True}})
        await sim.engine.complete(token, decision)
        return await run.result()

    chat = workflow_of(converse)

    assert Simulator([chat]).run(scenario) == result
    assert len(tokens) == 1


@in_loop
async def test_an_approval_may_be_given_at_once_or_time_out():
    def at_once(ctx, requests, token):
        return requests.build_results(approve_all=True)

    unanswered = approving(lambda ctx, requests, token: None, timeout=timedelta(days=2))

    assert await result_after_every_crash(approving(at_once)) == "got ['done']"
    assert "No decision" in await result_after_every_crash(unanswered)


@in_loop
async def test_a_hook_waits_for_another_external_event():
    async def review(ctx):
        answers.add(await wait_for_external_event("review", ask=lambda token: "fine"))

    answers = set()

    assert await result_after_every_crash(durable(scripted(), Hooks(before_run=review))) == "got []"
    assert answers == {"fine"}


@in_loop
async def test_deferred_requests_and_their_results_are_values_of_queries_and_signals():
    decided = fusee.Signal[DeferredToolResults]("decided")
    pending = fusee.Query[None, DeferredToolRequests]("pending")
    tools = [Tool(act, requires_approval=True)]
    agent = durable(scripted(ACT), tools=tools, output_type=[str, DeferredToolRequests])

    async def converse(ctx):
        first = await agent.run("go")
        ctx.on_query(pending)(lambda: first.output)
        results = await ctx.wait_for(decided)
        history = first.all_messages()
        return (await agent.run(message_history=history, deferred_tool_results=results)).output

    async with started(converse) as (world, run):
        while not (await run.journal())[-1:] or (await run.journal())[-1].name != "decided":
            await world.settle()
        requests = await run.query(pending)
        await run.signal(decided, requests.build_results(approve_all=True))

        assert await world.finish(run.result()) == "got ['done']"


class Notebook:
    def __init__(self):
        self.notes = []

    def note(self) -> None:
        self.notes.append("x")


@pytest.mark.parametrize(
    ("kind", "named"),
    [
        ("closure", "the variable 'book'"),
        ("nonlocal", "the variable 'count'"),
        ("retry", "the variable 'book'"),
        ("validator", "the variable 'book'"),
        ("method", "the object whose method it is"),
        ("partial", "the argument 1 of its partial"),
    ],
)
@in_loop
async def test_a_change_of_the_workflows_variables_is_refused(kind, named):
    async def converse(ctx):
        book, count = Notebook(), 0

        async def add() -> None:
            nonlocal count
            count += 1

        def retry() -> None:
            book.note()
            raise ModelRetry("again")

        functions = {
            "closure": lambda: book.notes.append("x"),
            "nonlocal": add,
            "retry": retry,
            "validator": lambda: None,
            "method": book.note,
            "partial": partial(Notebook.note, book),
        }
        functions["partial"].__name__ = functions["partial"].__qualname__ = "act"
        validator = (lambda ctx: book.note()) if kind == "validator" else None
        tool = Tool(functions[kind], name="act", takes_ctx=False, args_validator=validator)
        await durable(scripted(ACT), tools=[tool]).run("go")

    error, _ = await outcome_of(converse)

    assert isinstance(error, UserError)
    assert f"changed {named}" in str(error)


@in_loop
async def test_a_tool_may_read_the_workflows_variables_and_change_a_shared_object():
    client = Notebook()

    async def converse(ctx):
        cities = ["Oslo"]

        def act() -> str:
            client.note()
            return cities[0]

        agent = durable(scripted(ACT), tools=[act], options={"shared": [Notebook]})
        return (await agent.run("go")).output

    assert (await outcome_of(converse))[0] == "got ['Oslo']"


@in_loop
async def test_the_failure_of_an_agent_that_is_not_durable_names_the_capability():
    agent = Agent(scripted(ACT), tools=[Tool(lambda: None, name="act")])

    async def converse(ctx):
        async with asyncio.TaskGroup() as group:
            group.create_task(agent.run("go"))

    async with started(converse) as (world, run):
        with pytest.raises(fusee.WorkflowFailed) as failed:
            await world.finish(run.result())

    assert "first: IllegalInWorkflow: a thread in workflow code at pydantic_ai/" in str(
        failed.value
    )
    assert "give the agent FuseeDurability()" in str(failed.value)


class Diary:
    def __init__(self):
        self._pages = []

    def act(self, page: str = "") -> None:
        self._pages.append(page)


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize("kind", ["builtin", "method", "closure", "tool", "failure"])
@in_loop
async def test_any_other_lost_change_gets_a_warning_or_an_error(kind, is_strict, caplog):
    async def report(ctx: RunContext) -> None:
        if kind == "failure":
            ctx.deps["tried"] = True
            raise OSError("no connection")
        ctx.deps[kind]("tea")

    async def converse(ctx):
        notes = []
        deps = {
            "builtin": [].append,
            "method": Diary().act,
            "closure": lambda x: notes.insert(0, x),
        }
        tool = Tool(Diary().act if kind == "tool" else report, name="act")
        options = {"strict_context": is_strict}
        await durable(scripted(ACT), tools=[tool], options=options, name=kind).run("go", deps=deps)

    outcome, _ = await outcome_of(converse)

    assert isinstance(outcome, UserError) == is_strict
    assert f"step '{kind}.tool.act' changed" in (str(outcome) if is_strict else caplog.text)
    caplog.clear()


@in_loop
async def test_the_methods_of_clients_and_of_shared_objects_pass_the_strict_check():
    class Pool(Diary):
        async def aclose(self):
            self._pages.clear()

    async def act(ctx: RunContext) -> None:
        for method in ctx.deps:
            method()

    agent = durable(
        scripted(ACT), tools=[act], options={"strict_context": True, "shared": [Notebook]}
    )

    async def converse(ctx):
        return (await agent.run("go", deps=[Pool().act, Notebook().note])).output

    assert (await outcome_of(converse))[0] == "got [None]"


@has_state
@pytest.mark.parametrize("turns", ["tool", "run", None])
@in_loop
async def test_tools_that_change_one_state_take_turns_or_conflict(turns):
    @dataclass
    class Desk(AbstractCapability):
        refunds = CapabilityState(Count, tool_access="copy")
        id: str = "desk"

        def get_toolset(self):
            async def act(ctx: RunContext) -> str:
                if self.refunds(ctx).calls:
                    return "already"
                self.refunds(ctx).calls = 1
                return "refunded"

            return FunctionToolset([Tool(act, sequential=turns == "tool")], id="desk")

    agent = durable(scripted(ACT * 2), Desk())

    async def converse(ctx):
        with agent.parallel_tool_call_execution_mode(
            "sequential" if turns == "run" else "parallel"
        ):
            return (await agent.run("go")).output

    if turns:
        assert await result_after_every_crash(converse) == "got ['refunded', 'already']"
    else:
        error, _ = await outcome_of(converse)
        assert isinstance(error, UserError)
        assert "sequential" in str(error)


@in_loop
async def test_a_decision_that_would_leave_a_call_open_is_refused_before_any_effect():
    tokens = asyncio.Queue()

    async def ask(ctx, requests, token):
        tokens.put_nowait(token)

    tools = [Tool(act, requires_approval=True)]
    agent = durable(scripted(ACT * 2), HandleDeferredToolCalls(ask), tools=tools)
    async with started(agent) as (world, run):
        token = await tokens.get()

        with pytest.raises(fusee.DecodeError, match="each of these IDs"):
            await world.engine.complete(token, {"approvals": {"call-0-0": True}})

        assert "helper.tool.act" not in [entry.name for entry in await run.journal()]
        await world.engine.complete(token, {"approvals": {"call-0-0": True, "call-0-1": False}})
        assert await world.finish(run.result()) == "got ['done', 'The tool call was denied.']"


@pytest.mark.parametrize(("rest", "effects"), [("agent", 1), ("run", 1), ("handler", 2), (None, 0)])
@in_loop
async def test_a_partial_decision_counts_if_the_output_or_a_handler_takes_the_rest(rest, effects):
    async def approve_one(ctx, requests, token):
        return DeferredToolResults(approvals={requests.approvals[0].tool_call_id: True})

    names = ["clerk", "manager"] if rest == "handler" else ["clerk"]
    agent = durable(
        scripted(ACT * 2),
        *(HandleDeferredToolCalls(approve_one, name=name) for name in names),
        tools=[Tool(act, requires_approval=True)],
        output_type=[str, DeferredToolRequests] if rest == "agent" else str,
    )

    async def converse(ctx):
        await agent.run("go", output_type=str | DeferredToolRequests if rest == "run" else None)

    error, steps = await outcome_of(converse)

    assert error is None if rest else "each of these IDs" in str(error)
    assert [step.name for step in steps].count("helper.tool.act") == effects


@dataclass
class Receipt:
    cents: int


def test_a_stored_history_keeps_its_classes_if_a_result_in_it_is_an_object():
    register_classes(Receipt, where="a result")
    history = [pydantic_ai.ModelRequest([pydantic_ai.ToolReturnPart("pay", Receipt(5), "call")])]
    codec = codec_for(list[pydantic_ai.ModelMessage], where="a history")

    assert codec.decode(codec.encode(history)) == history
