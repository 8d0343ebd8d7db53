"""An agent of Pydantic AI in a workflow: its steps, their inputs, and restarts."""

import asyncio
import json
import threading
import warnings
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Annotated
from uuid import UUID, uuid4

import pytest
from pydantic import AfterValidator, BaseModel, Field
from pydantic_ai import Agent, BinaryContent, ModelRetry, RunContext, Tool, UsageLimits, UserError
from pydantic_ai.capabilities import Hooks, Toolset
from pydantic_ai.exceptions import RunTimedOut
from pydantic_ai.messages import ModelMessage
from pydantic_ai.models.test import TestModel
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_ai.toolsets import AbstractToolset, DynamicToolset, FunctionToolset
from pydantic_ai.usage import RequestUsage

import fusee
from fusee.api.requests import CorrectClockRequest
from fusee.integrations.pydantic_ai import FuseeDurability
from fusee.record.kinds import Completed, Scheduled
from fusee.testing import Faults, Simulator
from tests.agents.pydantic_ai_worlds import (
    durable,
    outcome_of,
    result_after_every_crash,
    results_in,
    scripted,
    started,
    steps_of,
    workflow_of,
)
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

pytestmark = pytest.mark.usefixtures("no_warning_is_logged")
ADD = [("add", {"a": 1, "b": 2})]


async def add(a: int, b: int) -> int:
    return a + b


def test_the_agent_works_outside_a_workflow():
    agent = durable(scripted(ADD), tools=[add], options={"tokens": fusee.Stream[str]("tokens")})

    assert asyncio.run(agent.run("go")).output == "got [3]"


@in_loop
async def test_each_request_and_call_is_a_step_with_its_real_input():
    agent = Agent(scripted(ADD), tools=[add], capabilities=[FuseeDurability()])

    result, steps = await outcome_of(agent)

    assert result == "got [3]"
    assert [step.name for step in steps] == ["agent.model", "agent.tool.add", "agent.model"]
    first, call, last = (json.loads(step.input)["input"] for step in steps)
    assert first["messages"]["newest"][0]["parts"][0]["content"] == "go"
    assert call == {"tool_args": {"a": 1, "b": 2}}
    (earlier,), (newest,) = (
        map(json.loads, last["messages"]["earlier"]),
        first["messages"]["newest"],
    )
    for fields, stamps in [
        (earlier, "run_id conversation_id timestamp"),
        (earlier["parts"][0], "timestamp"),
    ]:
        assert all(map(fields.pop, stamps.split()))
    assert earlier == newest
    assert [part["content"] for part in last["messages"]["newest"][1]["parts"]] == [3]


class Verdict(BaseModel):
    total: int
    reason: str


@in_loop
async def test_typed_output_and_a_retry_by_the_model_survive_every_crash():
    async def picky(n: int) -> BinaryContent:
        if n == 0:
            raise ModelRetry("not zero")
        return BinaryContent(b"\xff\x00", media_type="image/png")

    final = [("final_result", {"total": 3, "reason": "sum"})]
    model = scripted([("picky", {"n": 0})], [("picky", {"n": 1})], final)
    agent = durable(model, tools=[picky], output_type=Verdict)

    async def converse(ctx):
        result = await agent.run("go")
        return repr(result.output), results_in(result.all_messages())[-2].data

    expected = ("Verdict(total=3, reason='sum')", b"\xff\x00")
    assert await result_after_every_crash(converse) == expected


@in_loop
async def test_tools_run_in_parallel_and_may_finish_in_any_order():
    second_has_ended = asyncio.Event()

    async def first() -> str:
        await second_has_ended.wait()
        return "first"

    async def second() -> str:
        second_has_ended.set()
        return "second"

    agent = durable(scripted([("first", {}), ("second", {})]), tools=[first, second])

    assert await result_after_every_crash(agent) == "got ['first', 'second']"


@in_loop
async def test_a_plain_def_runs_in_a_thread_as_a_tool_and_in_the_workflow_as_a_callback():
    places = {}

    def note(name, value=None):
        in_thread = threading.current_thread() is not threading.main_thread()
        places[name] = "workflow" if fusee.current_context() else in_thread and "thread"
        return value

    def tool() -> str:
        return note("tool", fusee.current_step().key)

    def inner_tool() -> None:
        note("tool of an agent in a step")

    async def own_step() -> None:
        await Agent(TestModel(), tools=[inner_tool]).run("go")

    hooks = Hooks(before_run=lambda ctx: note("hook"))
    agent = durable(scripted([("tool", {})]), hooks, tools=[tool])
    agent.instructions(lambda: note("instructions", "Be brief."))
    agent.output_validator(lambda output: note("validator", output))

    async def converse(ctx):
        result = await agent.run("go", metadata=lambda _: note("metadata", {}))
        await ctx.step(own_step)
        return result.output

    assert (await outcome_of(converse))[0] == "got ['chat/1/4']"
    assert places == {
        **dict.fromkeys(["hook", "instructions", "validator", "metadata"], "workflow"),
        **dict.fromkeys(["tool", "tool of an agent in a step"], "thread"),
    }


@in_loop
async def test_arguments_are_validated_once_and_arrive_with_their_types():
    async def pay(cents: Annotated[int, AfterValidator(lambda n: n * 100)], to: Iterable[UUID]):
        return f"{cents} to {[one.int for one in to]}"

    agent = durable(scripted([("pay", {"cents": 5, "to": [str(UUID(int=7))]})]), tools=[pay])

    assert await result_after_every_crash(agent) == "got ['500 to [7]']"


@in_loop
async def test_an_interrupted_step_gets_its_recorded_input_after_the_code_has_changed(caplog):
    calls, seen = [], []

    @dataclass
    class Deps:
        request: UUID

    async def pay(ctx: RunContext[Deps], order: Annotated[UUID, Field(default_factory=uuid4)]):
        calls.append((order, ctx.deps))

    agent = durable(scripted([("pay", {})], seen=seen), tools=[pay], deps_type=Deps)

    def version(prompt):
        request = uuid4()

        async def converse(ctx):
            return (await agent.run(prompt, deps=Deps(request))).output

        return converse

    async with started(version("old")) as (world, run):
        await world.finish(run.result())
    for kept in range(1, len(world.log)):
        async with opened(workflow_of(version("new")), log=world.log[:kept]) as later:
            done = {record.position for record in later.records(Completed)}
            pending = [one.name for one in later.records(Scheduled) if one.position not in done]
            counts = len(seen), len(calls)
            await later.finish(later.engine.get("chat", "chat").result())
        if pending == ["helper.model"]:
            assert seen[counts[0]][0].parts[0].content == "old"
        if pending == ["helper.tool.pay"]:
            assert calls[counts[1] :] == [calls[0]]
    assert calls.count(calls[0]) == 2
    assert "gets the arguments that were recorded" in caplog.text
    caplog.clear()


@in_loop
async def test_a_tool_takes_the_options_of_its_own_decorator_or_those_of_the_agent():
    @fusee.step(retry=fusee.Retry(4))
    def own() -> int:
        if (attempt := fusee.current_step().attempt) < 4:
            raise OSError("not yet")
        return attempt

    async def plain() -> int:
        raise KeyError(fusee.current_step().attempt)

    model = scripted([("own", {})], [("plain", {})])
    agent = durable(model, tools=[own, plain], options={"tool_retry": fusee.Retry(2)})

    error, steps = await outcome_of(agent)

    assert repr(error) == "KeyError(2)"
    assert [step.attempts for step in steps if ".tool." in step.name] == [4, 2]


@pytest.mark.parametrize(
    ("mebibytes", "named"),
    [
        (1, "input of step 'helper.model' in turn 4"),
        (4, "result of step 'helper.tool.draw' in turn 1"),
    ],
)
@in_loop
async def test_the_error_for_large_images_names_the_request_or_the_tool(mebibytes, named, caplog):
    async def draw() -> BinaryContent:
        return BinaryContent(bytes(mebibytes * 2**20), media_type="image/png")

    error, _ = await outcome_of(
        durable(scripted(*[[("draw", {})]] * 3), tools=[draw]), strict=False
    )

    assert isinstance(error, fusee.PayloadTooLarge)
    assert named in str(error)
    assert "run_operation" not in str(error) + caplog.text
    caplog.clear()


@in_loop
async def test_a_result_from_workflow_code_keeps_its_aliases_in_the_recorded_request():
    class Order(BaseModel):
        order_id: int = Field(7, alias="orderId")

    async def find() -> Order:
        return Order()

    agent = durable(scripted([("find", {})]), tools=[Tool(find, durable=False)])

    _, steps = await outcome_of(agent)

    assert '"content":{"orderId":7}' in steps[-1].input


class Handle:
    pass


@in_loop
async def test_a_result_without_json_is_refused_and_if_annotated_before_the_effect():
    calls = []

    async def annotated() -> Handle:
        calls.append("annotated")

    async def unknown():
        calls.append("unknown")
        return Handle()

    for tool in (annotated, unknown):
        options = {"tool_retry": fusee.Retry(3)}
        with warnings.catch_warnings(action="ignore"):
            agent = durable(scripted([(tool.__name__, {})]), tools=[tool], options=options)
        error, _ = await outcome_of(agent)

        assert isinstance(error, UserError)
        assert "Fusee cannot record the result" in str(error)
    assert calls == ["unknown"]


@pytest.mark.parametrize(
    ("is_step", "names"),
    [
        (True, ["helper.model", "helper.tool.ask", "helper.model"]),
        (False, ["helper.model", "sums.model", "sums.tool.add", "sums.model", "helper.model"]),
    ],
)
@in_loop
async def test_a_sub_agent_is_one_step_or_has_its_own_and_its_usage_counts(is_step, names):
    expert = durable(scripted(ADD), tools=[add], name="sums")

    async def ask(ctx: RunContext[None]) -> str:
        return (await expert.run("sum", usage=ctx.usage)).output

    agent = durable(scripted([("ask", {})]), tools=[Tool(ask, durable=is_step and None)])

    async def converse(ctx):
        result = await agent.run("go")
        return result.output, repr(result.usage)

    plain = await converse(None)
    assert "requests=4" in plain[1]
    assert await result_after_every_crash(converse) == plain
    assert [step.name for step in (await outcome_of(converse))[1]] == names


@in_loop
async def test_an_output_function_hands_off_to_an_agent_with_its_own_steps():
    expert = durable(scripted(ADD), tools=[add], name="sums")

    async def hand_off(ctx: RunContext[None], question: str) -> str:
        return (await expert.run(question)).output

    agent = durable(scripted([("final_result", {"question": "sum"})]), output_type=hand_off)

    assert await result_after_every_crash(agent) == "got [3]"
    assert [step.name for step in (await outcome_of(agent))[1]][:2] == [
        "helper.model",
        "sums.model",
    ]


@pytest.mark.since_level(3, "a registered type is stored")
@in_loop
async def test_the_history_passes_through_continue_as_new_and_a_result():
    agent = durable(scripted(ADD), tools=[add])
    last = []

    @fusee.workflow
    async def chat(ctx: fusee.Context, history: list[ModelMessage]) -> list[ModelMessage]:
        result = await agent.run(f"run {ctx.info.ordinal}", message_history=history)
        if ctx.info.ordinal == 1:
            return ctx.continue_as_new(result.all_messages())
        last[:] = result.all_messages()
        return last

    async with opened(chat) as world:
        history = await world.finish(world.engine.run(chat, "chat", []))

    assert history == last
    assert [history[0].parts[0].content, history[4].parts[0].content] == ["run 1", "run 2"]
    assert len({message.conversation_id for message in history}) == 1


@in_loop
async def test_a_reset_goes_back_to_a_turn():
    answers = iter(["a", "b", "c"])

    async def draw() -> str:
        return next(answers)

    agent = durable(scripted([("draw", {})], [("draw", {})]), tools=[draw])
    async with started(agent) as (world, run):
        assert await world.finish(run.result()) == "got ['a', 'b']"
        second_turn = (await steps_of(run))[2]

        again = await run.reset(to=second_turn.position, repeat_effects=True)

        assert await world.finish(again.result()) == "got ['a', 'c']"


@in_loop
async def test_a_cancellation_stops_the_running_tools_and_reaches_the_workflow():
    running, stopped = asyncio.Queue(), []

    async def wait(n: int) -> None:
        try:
            running.put_nowait(n)
            await asyncio.Event().wait()
        finally:
            stopped.append(n)

    agent = durable(scripted([("wait", {"n": 1}), ("wait", {"n": 2})]), tools=[wait])

    async def converse(ctx):
        try:
            await agent.run("go")
        finally:
            await ctx.step("clean up", add, 1, 1)

    async with started(converse) as (world, run):
        await running.get(), await running.get()

        await run.cancel()

        with pytest.raises(fusee.WorkflowCancelled):
            await world.finish(run.result())
        assert sorted(stopped) == [1, 2]
        assert (await steps_of(run))[-1].name == "clean up"


def test_a_rate_limit_spaces_the_requests_of_a_model():
    limit = fusee.RateLimit("model", 1, per="1m")
    chat = workflow_of(durable(scripted(ADD, ADD), tools=[add], options={"limit": limit}))

    async def scenario(sim):
        began = sim.now()
        await asyncio.gather(*(sim.engine.run(chat, name) for name in "ab"))
        return (sim.now() - began).total_seconds()

    assert 300 <= Simulator([chat]).run(scenario) < 310


@pytest.mark.parametrize("seed", range(3))
def test_an_agent_survives_the_faults_of_the_simulator(seed):
    tools = Toolset(FunctionToolset([add], id="sums"))  # Each run draws an ID for it.
    chat = workflow_of(durable(scripted(ADD * 3, ADD), tools))
    sim = Simulator([chat], seed=seed, faults=Faults(crash=0.3, evict=0.5))

    async def scenario(sim):
        return await sim.engine.run(chat, "chat")

    assert sim.run(scenario) == "got [3, 3, 3, 3]"


@in_loop
async def test_run_stream_and_iter_replay_too():
    agent = durable(scripted(ADD), tools=[add])

    async def converse(ctx):
        async with agent.run_stream("go") as streamed:
            output = await streamed.get_output()
        async with agent.iter("go") as nodes:
            return output, len([node async for node in nodes])

    assert await result_after_every_crash(converse) == await converse(None)


@in_loop
async def test_a_dynamic_toolset_is_listed_and_called_in_steps():
    def build(ctx):
        assert fusee.current_context() is None
        return FunctionToolset([add])

    agent = durable(scripted(ADD), toolsets=[DynamicToolset(build, id="sums", per_run_step=False)])

    assert await result_after_every_crash(agent) == "got [3]"


@in_loop
async def test_a_validator_and_a_count_of_tokens_are_steps():
    class Counting(WrapperModel):
        async def count_tokens(self, *request):
            return RequestUsage(input_tokens=fusee.current_step().attempt)

    tools = [Tool(add, args_validator=lambda ctx, a, b: fusee.current_step())]
    agent = durable(Counting(scripted(ADD)), tools=tools)

    async def converse(ctx):
        limits = UsageLimits(count_tokens_before_request=True)
        return (await agent.run("go", usage_limits=limits)).output

    result, steps = await outcome_of(converse)

    assert result == "got [3]"
    names = [step.name.removeprefix("helper.") for step in steps[:4]]
    assert names == ["model.count_tokens", "model", "validate.add", "tool.add"]


@in_loop
async def test_timestamps_are_real_after_a_correction_of_the_time_and_the_same_on_replay(
    tmp_path, caplog
):
    agent, stamps = durable(scripted()), []

    async def converse(ctx):
        stamps.append((await agent.run("go")).all_messages()[0].parts[0].timestamp)
        await ctx.wait_for("end")

    chat = workflow_of(converse)
    async with fusee.Engine.open(tmp_path, workflows=[chat]) as engine:
        engine.runtime.core.log.recent_us += 6 * 3_600_000_000  # As if the clock had been ahead.
        await engine.runtime.client.call(CorrectClockRequest(records=True))
        caplog.clear()  # A correction is logged as a warning.
        began = datetime.now(UTC)
        await engine.start(chat, "chat")
        await until(lambda: stamps, every_s=0.01)
        ended = datetime.now(UTC)
    async with fusee.Engine.open(tmp_path, workflows=[chat]) as engine:
        await engine.get(chat, "chat").signal("end")
        await engine.get(chat, "chat").result()

    assert began <= stamps[0] <= ended + timedelta(seconds=1)
    assert len(stamps) > len(set(stamps)) == 1


def test_the_time_limit_of_an_agents_run_is_durable():
    async def slow() -> None:
        await asyncio.sleep(3600)

    agent = durable(scripted([("slow", {})]), tools=[slow])

    async def converse(ctx):
        began = ctx.now()
        with pytest.raises(RunTimedOut):
            await agent.run("go", timeout=600)
        return round((ctx.now() - began).total_seconds())

    async def scenario(sim):
        run = await sim.engine.start(chat, "chat")
        await sim.advance("5m")
        await sim.crash()
        return await run.result()

    chat = workflow_of(converse)

    assert Simulator([chat]).run(scenario) == 600


class Custom(AbstractToolset):
    id = "custom"

    async def get_tools(self, ctx):
        return {}

    async def call_tool(self, name, tool_args, ctx, tool):
        raise AssertionError("it has no tools")


@in_loop
async def test_a_toolset_whose_calls_would_not_be_recorded_is_refused():
    async def adds_tools(ctx):
        await durable(scripted()).run("go", toolsets=[FunctionToolset([add])])

    custom, _ = await outcome_of(durable(scripted(), toolsets=[Custom()]))
    added, _ = await outcome_of(adds_tools)
    wrapped = durable(scripted(), toolsets=[DynamicToolset(lambda _: Custom(), id="custom")])

    assert "cannot record the calls of the toolset Custom" in str(custom)
    assert isinstance(added, UserError)
    assert (await outcome_of(wrapped))[0] == "got []"


@pytest.mark.parametrize(
    "options",
    [
        {"tokens": "tokens"},
        {"shared": [Handle()]},
        {"retry": 3},
        {"limit": 5},
        {"tool_retry": 3},
        {"strict_context": "no"},
    ],
)
def test_a_wrong_option_is_refused_at_once(options):
    with pytest.raises(TypeError, match=next(iter(options)).removeprefix("tool_")):
        FuseeDurability(**options)


@pytest.mark.slow
@pytest.mark.stays("how often a long run is replayed")
@in_loop
async def test_the_journal_grows_linearly_with_the_conversation():
    sizes = []

    async def measure(ctx: RunContext[None]) -> None:
        sizes.append((await world.engine.get("chat", "chat").describe()).journal_bytes)

    agent = durable(scripted(*[[("measure", {})]] * 90), tools=[measure])

    async def converse(ctx):
        await agent.run("go", usage_limits=UsageLimits(request_limit=None))

    chat = workflow_of(converse)
    async with opened(chat) as world:
        await world.finish(world.engine.run(chat, "chat"))

    assert sizes[89] - sizes[69] < 1.1 * (sizes[29] - sizes[9])
