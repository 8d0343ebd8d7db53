"""Tools, hooks and workflow code get the values of the plain agent, or Fusee reports that."""

import asyncio
import copy
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from functools import cached_property
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from pydantic import BaseModel, Field, SecretStr
from pydantic_ai import (
    Agent,
    ApprovalRequired,
    DeferredToolRequests,
    DeferredToolResults,
    FunctionToolset,
    RunContext,
    RunUsage,
    Tool,
    UserError,
)
from pydantic_ai.capabilities import Hooks, ModelFallback, ProcessHistory
from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.toolsets import DynamicToolset

import fusee
from fusee.integrations.pydantic_ai import FuseeDurability
from fusee.integrations.pydantic_ai.deps import ALWAYS_SHARED, describe
from fusee.integrations.pydantic_ai.inputs import to_data
from fusee.integrations.pydantic_ai.restore import Restorer
from fusee.testing import Simulator
from tests.agents.pydantic_ai_worlds import (
    durable,
    outcome_of,
    result_after_every_crash,
    results_in,
    scripted,
    workflow_of,
)
from tests.agents.settings import WARNING
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

pytestmark = pytest.mark.usefixtures("no_warning_is_logged")
ACT = [("act", {})]
OSLO = ZoneInfo("Europe/Oslo")


class User(BaseModel):
    user_id: int = Field(1, serialization_alias="userId")


@dataclass
class Box:
    anything: Any = None
    prices: list[Decimal] | None = None

    @cached_property
    def notes(self):
        return []


@pytest.mark.parametrize("dump", [to_data, lambda value: describe(value, "deps", (), {})])
@pytest.mark.parametrize(
    ("first", "make_current", "missed"),
    [
        (Box({7: (Decimal(1), b"\xff")}), lambda: Box({7: (Decimal(2), b"a")}), []),
        (datetime(2030, 1, 1, tzinfo=OSLO), lambda: datetime(2030, 7, 1, tzinfo=OSLO), []),
        (Box(prices=[Decimal(1)]), Box, []),
        (User(user_id=2), User, []),
        ({"a": Decimal(1)}, lambda: {"a": Decimal(1), "b": 2}, ["x"]),
    ],
)
def test_a_recorded_value_is_restored_with_its_class_or_named(dump, first, make_current, missed):
    restorer = Restorer(dump)

    restored = restorer.restore(make_current(), dump(first), "x")

    assert restorer.missed == missed
    assert repr(restored) == repr(make_current() if missed else first)


def accounts(*names):
    return [{"name": name, "key": SecretStr(name)} for name in names]


@pytest.mark.parametrize(
    ("current", "expected", "missed"), [("cab", "abc", []), ("bad", "bad", ["x.anything"])]
)
def test_each_item_of_a_list_keeps_its_own_secret(current, expected, missed):
    def dump(value):
        return describe(value, "deps", ALWAYS_SHARED, {}, for_journal=True)

    restorer = Restorer(dump, ALWAYS_SHARED)

    restored = restorer.restore(Box(accounts(*current)), dump(Box(accounts(*"abc"))), "x")

    assert (restored, restorer.missed, restorer.mixed) == (Box(accounts(*expected)), missed, [])


def test_a_part_that_changes_with_a_restored_one_is_named():
    restorer, box = Restorer(to_data), Box(1)

    restorer.restore({"a": box, "b": box}, to_data({"a": Box(1), "b": Box(2)}), "x")

    assert restorer.missed == ["x.a"]


@pytest.mark.parametrize(
    ("value", "recorded", "missed"),
    [
        ({frozenset({1, 2}), frozenset({3})}, [[3], [2, 1]], []),
        ({(0, frozenset({1, 2}))}, [[0, [2, 1]]], []),
        ({(1, 2)}, [[2, 1]], ["x"]),
    ],
)
def test_only_the_order_within_sets_is_ignored_at_any_depth(value, recorded, missed):
    restorer = Restorer(to_data)

    restorer.restore(value, recorded, "x")

    assert restorer.missed == missed


@in_loop
async def test_a_step_whose_recorded_deps_cannot_be_rebuilt_is_refused_if_strict(caplog):
    key, calls, log = 0, [], []

    async def act(ctx: RunContext) -> None:
        calls.append(ctx.deps)
        log.extend(world.log)

    agent = durable(scripted(ACT), tools=[act], options={"strict_context": True})

    async def converse(ctx):
        await agent.run("go", deps={key: Decimal(1)})

    async with opened(chat := workflow_of(converse)) as world:
        await world.finish(world.engine.run(chat, "chat"))
    key = 1
    async with opened(workflow_of(converse), log=log) as later:
        with pytest.raises(fusee.WorkflowFailed, match=r"another value for ctx\.deps"):
            await later.finish(later.engine.get("chat", "chat").result())

    caplog.clear()
    assert calls == [{0: Decimal(1)}]


@in_loop
async def test_a_result_has_names_for_code_and_aliases_for_the_model():
    async def act() -> list[User]:
        return [User()]

    async def store(history: list[ModelMessage]) -> list[ModelMessage]:
        return history

    agent = durable(scripted(ACT), tools=[act])

    async def converse(ctx):
        result = await agent.run("go")
        return results_in(await ctx.step(store, result.all_messages())), result.output

    assert await result_after_every_crash(converse) == ([[{"user_id": 1}]], "got [[{'userId': 1}]]")


@in_loop
async def test_stored_results_of_deferred_calls_have_the_names_of_their_fields():
    async def decide() -> DeferredToolResults:
        return DeferredToolResults(calls={"1": User()})

    async def converse(ctx):
        return (await ctx.step(decide)).calls

    assert await result_after_every_crash(converse) == {"1": {"user_id": 1}}


@pytest.mark.parametrize(("is_reloaded", "key"), [(False, "userId"), (True, "user_id")])
@in_loop
async def test_the_model_sees_aliases_in_a_copied_history_and_names_in_a_reloaded_one(
    is_reloaded, key
):
    async def act() -> User:
        return User()

    agent = durable(scripted(ACT), tools=[act])

    async def converse(ctx):
        result = await agent.run("go")
        history = copy.deepcopy(result.all_messages())
        if is_reloaded:
            history = ModelMessagesTypeAdapter.validate_json(result.all_messages_json())
        return (await agent.run("again", message_history=history)).output

    assert (await outcome_of(converse))[0] == f"got [{{'{key}': 1}}]"


def has_user(message):
    return any(isinstance(getattr(part, "content", None), User) for part in message.parts)


@pytest.mark.parametrize(
    ("processor", "is_reported"),
    [
        (lambda messages: messages[-20:], False),
        (lambda messages: [one for one in messages if len(one.parts) < 9], False),
        (lambda messages: [one for one in messages if not has_user(one)], True),
        (lambda messages: messages[-1].parts[0].content and messages, True),
    ],
)
@in_loop
async def test_a_history_processor_is_reported_only_if_it_may_read_a_result(processor, is_reported):
    async def act() -> User:
        return User()

    options = {"strict_context": True}
    agent = durable(scripted(ACT), ProcessHistory(processor), tools=[act], options=options)

    outcome, _ = await outcome_of(agent)

    assert ("ProcessHistory gets JSON data" if is_reported else "got [") in str(outcome)


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize(
    ("kind", "report"),
    [
        ("hook", "has a User in its result, but Hooks gets JSON data"),
        ("metadata", "has a Decimal in the metadata"),
        ("toolset", "while the agent's tools changed"),
        ("validator", "changed the argument 'box'"),
        ("cache", "changed the cached property 'notes'"),
    ],
)
@in_loop
async def test_a_difference_gets_a_warning_or_an_error(kind, report, is_strict, caplog):
    def validate(ctx, box, note):
        if kind == "validator":
            box.anything = Decimal(1)

    async def act(ctx: RunContext, box: Box, note: str) -> User:
        if kind == "metadata":
            raise ApprovalRequired(metadata={"amount": Decimal(5)})
        if kind == "toolset":
            later.add_function(lambda: None, name="more")
        if kind == "cache":
            ctx.deps.notes.append(note)
        return User()

    agent = durable(
        scripted([("act", {"box": {}, "note": ""})]),
        *[Hooks(after_tool_execute=lambda ctx, *, result, **_: result)] * (kind == "hook"),
        tools=[Tool(act, args_validator=validate)],
        toolsets=[later := FunctionToolset(id="later")],
        output_type=[str, DeferredToolRequests],
        options={"strict_context": is_strict},
    )

    async def converse(ctx):
        await agent.run("go", deps=Box())

    outcome, _ = await outcome_of(converse)

    assert isinstance(outcome, UserError) if is_strict else outcome is None
    assert report in (str(outcome) if is_strict else caplog.text)
    caplog.clear()


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize("numbers", [[1, 2], [2, 1]])
@in_loop
async def test_a_validator_of_a_dynamic_toolset_is_reported_if_it_changes_an_argument(
    numbers, is_strict, caplog
):
    async def act(numbers: list[int]) -> list[int]:
        return numbers

    tools = FunctionToolset([Tool(act, args_validator=lambda ctx, numbers: numbers.sort())])
    agent = durable(
        scripted([("act", {"numbers": numbers})]),
        toolsets=[DynamicToolset(lambda ctx: tools, id="dynamic")],
        options={"strict_context": is_strict},
    )

    outcome, _ = await outcome_of(agent)

    report = str(outcome) if is_strict else caplog.text
    assert ("changed the argument 'numbers'" in report) == (numbers == [2, 1])
    caplog.clear()


@pytest.mark.parametrize(("delay", "tokens"), [("1ms", 20), ("2h", 10)])
def test_the_usage_of_an_earlier_attempt_is_counted_or_reported(delay, tokens):
    @fusee.step(retry=fusee.Retry(2, initial=delay, max=delay))
    async def act(ctx: RunContext) -> None:
        ctx.usage.incr(RunUsage(cache_read_tokens=10))
        if fusee.current_step().attempt == 1:
            raise ConnectionError

    async def converse(ctx):
        await agent.run("go", usage=(usage := RunUsage()))
        return usage.cache_read_tokens

    async def scenario(sim):
        return await (await sim.engine.start(chat, "chat")).result()

    agent = durable(scripted(ACT), tools=[act])
    sim = Simulator([chat := workflow_of(converse)])

    assert sim.run(scenario) == tokens
    assert sum("usage lacks" in line for line in sim.world.log) == (tokens == 10)


def simulated(converse, *, tokens=None):
    """Return what `converse` gives on a replay, and the items of a stream."""

    async def then_wait(ctx):
        result = await converse(ctx)
        await ctx.sleep("2h")
        return result

    async def scenario(sim):
        run = await sim.engine.start(chat, "chat")
        await sim.advance("1h")
        await sim.crash()
        return await run.result(), tokens and [item.value async for item in run.read(tokens)]

    return Simulator([chat := workflow_of(then_wait)], **WARNING).run(scenario)


@pytest.mark.parametrize(
    ("is_strict", "outcome"), [(False, "got [1, None]"), (True, "or a parallel tool")]
)
def test_a_reading_tool_is_not_blamed_for_a_tool_in_workflow_code(is_strict, outcome):
    async def converse(ctx):
        notes = []

        async def act() -> int:
            await asyncio.sleep(2)
            return len(notes)

        async def write() -> None:
            await asyncio.sleep(1)
            notes.append("x")

        tools = [act, Tool(write, durable=False)]
        model, options = scripted([*ACT, ("write", {})]), {"strict_context": is_strict}
        try:
            return (await durable(model, tools=tools, options=options).run("go")).output
        except UserError as error:
            return str(error)

    assert outcome in simulated(converse)[0]


@pytest.mark.parametrize("tool_timeout", [None, "5s"])
def test_the_usage_of_a_stopped_tool_counts(tool_timeout):
    async def act(ctx: RunContext) -> None:
        await Agent(scripted()).run("more", usage=ctx.usage)
        await asyncio.sleep(60)

    agent = durable(scripted(ACT * 2), tools=[act], options={"tool_timeout": tool_timeout})

    async def converse(ctx):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(agent.run("go", usage=(usage := RunUsage())), 10)
        return usage.requests

    assert simulated(converse)[0] == 3


def test_an_empty_item_separates_an_answer_that_timed_out_from_the_fallbacks():
    async def stall(messages, info):
        yield "half"
        await asyncio.sleep(60)

    tokens, spare = fusee.Stream[str]("tokens"), scripted()
    options = {"tokens": tokens, "timeout": "5s", "retry": fusee.Retry(1), "models": {"b": spare}}
    agent = durable(FunctionModel(stream_function=stall), ModelFallback(spare), options=options)

    async def converse(ctx):
        await agent.run("go")

    assert simulated(converse, tokens=tokens)[1] == ["half", "", "got ", "[] "]


@in_loop
async def test_the_subclass_hook_of_an_agents_class_is_not_called():
    roles = {}

    class Registered:
        def __init_subclass__(cls, *, role):
            roles[role] = cls

    class Desk(Registered, Agent, role="desk"):
        pass

    agent = Desk(scripted(), capabilities=[FuseeDurability()])

    assert (await outcome_of(agent))[0] == "got []"
    assert roles == {"desk": Desk}
