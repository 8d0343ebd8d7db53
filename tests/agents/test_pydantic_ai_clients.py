"""Pydantic AI with real clients: `openai` on loopback, an MCP server, and processes that die."""

import asyncio
import json
import sys
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from fastmcp.client.transports import StdioTransport
from pydantic_ai import Agent, ModelRequest, ModelResponse, RequestUsage, RunContext, UsageLimits
from pydantic_ai.capabilities import ModelFallback, RetryOnModelErrors
from pydantic_ai.exceptions import (
    ModelConnectionError,
    ModelHTTPError,
    ModelQuotaExceededError,
    ModelRateLimitError,
    ModelRequestRejectedError,
)
from pydantic_ai.mcp import MCPError, MCPToolset
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_ai.providers.openai import OpenAIProvider
from pydantic_ai.toolsets import CombinedToolset, FunctionToolset

import fusee
from fusee.testing import Simulator
from tests.agents.kills import MODES, Killer
from tests.agents.model_server import ModelServer, Refusal, Reply, turns
from tests.agents.pydantic_ai_worlds import (
    durable,
    outcome_of,
    result_after_every_crash,
    scripted,
    started,
    steps_of,
    workflow_of,
)
from tests.support.aio import in_loop

pytestmark = pytest.mark.usefixtures("no_warning_is_logged")
tokens = fusee.Stream[str]("tokens")
TEXT = "It rains in Oslo."


@asynccontextmanager
async def served(*faults, api=OpenAIChatModel, script=None):
    with ModelServer(script or turns(Reply(TEXT))) as server:
        server.faults.extend(faults)
        provider = OpenAIProvider(base_url=server.url, api_key="dummy")
        async with provider.client:
            yield server, api("test", provider=provider)


@pytest.mark.parametrize("api", [OpenAIChatModel, OpenAIResponsesModel])
@in_loop
async def test_a_reader_gets_tokens_during_the_answer_and_a_marker_when_it_breaks_off(api):
    broken = Reply("It snows in Rome.", pause_after=1, break_after=2)
    async with served(broken, api=api) as (_, model):
        agent = durable(model, options={"tokens": tokens})
        async with started(agent) as (world, run):
            assert await run.latest(tokens) == "It "
            broken.resume.set()

            assert await world.finish(run.result()) == TEXT
            read = [getattr(item, "value", "<again>") async for item in run.read(tokens)]

    assert "".join(read) == f"It snows <again>{TEXT}"


@in_loop
async def test_an_answer_that_is_not_streamed_and_breaks_off_is_requested_again():
    async with served(Reply("It snows.", break_after=1)) as (server, model):
        assert (await outcome_of(durable(model)))[0] == TEXT

    assert len(server.requests) == 2


@in_loop
async def test_the_step_waits_as_long_as_the_provider_asks():
    async with (
        served(Refusal(retry_after="600")) as (server, model),
        started(durable(model)) as (world, run),
    ):
        began_us = world.clock.now_us

        assert await world.finish(run.result()) == TEXT

    assert round((world.clock.now_us - began_us) / 1e6) == 600
    assert len(server.requests) == 2


@pytest.mark.parametrize(
    ("refusal", "category", "requests"),
    [
        (Refusal(retry_after="1"), ModelRateLimitError, 6),
        (Refusal(503), ModelHTTPError, 6),
        (Refusal(code="insufficient_quota"), ModelQuotaExceededError, 1),
        (Refusal(400), ModelRequestRejectedError, 1),
    ],
)
@in_loop
async def test_retries_do_not_multiply_and_end_in_the_models_own_error(refusal, category, requests):
    async with served(*[refusal] * 20) as (server, model):
        agent = durable(model)

        async def converse(ctx):
            with pytest.raises(category) as raised:
                await agent.run("go")
            return isinstance(raised.value, ModelHTTPError), raised.value.status_code

        assert (await outcome_of(converse))[0] == (True, refusal.status)

    assert len(server.requests) == requests


@in_loop
async def test_a_stream_that_keeps_breaking_ends_in_a_connection_error():
    async with served(*[Reply(TEXT, break_after=1)] * 2) as (_, model):
        agent = durable(model, options={"tokens": tokens, "retry": fusee.Retry(2)})

        error, _ = await outcome_of(agent)

    assert isinstance(error, ModelConnectionError)


@in_loop
async def test_an_agent_that_retries_by_itself_gets_one_attempt_for_each_step():
    async with served(Refusal(503), Refusal(503)) as (server, model):
        result, steps = await outcome_of(durable(model, RetryOnModelErrors()))

    assert result == TEXT
    assert [step.attempts for step in steps] == [1, 1, 1]
    assert len(server.requests) == 3


@in_loop
async def test_a_fallback_follows_the_last_attempt_also_on_replay():
    async with served(script=lambda _: Refusal(503)) as (_, model):
        spare = scripted([("act", {})])
        options = {"retry": fusee.Retry(2), "models": {"spare": spare}}
        agent = durable(model, ModelFallback(spare), tools=[act], options=options)

        assert await result_after_every_crash(agent) == "got ['done']"


@pytest.mark.parametrize("kind", ["capability", "model"])
@in_loop
async def test_a_fallback_follows_a_broken_stream_of_tokens_with_the_plain_usage(kind):
    async with (
        served(script=lambda _: Reply(TEXT, break_after=2)) as (_, model),
        served() as (_, spare),
    ):
        options = {"tokens": tokens, "retry": fusee.Retry(2), "models": {"spare": spare}}
        parts = [FallbackModel(model, spare)] if kind == "model" else [model, ModelFallback(spare)]
        agent = durable(*parts, options=options, model_settings={"max_retries": 0})

        async def converse(ctx):
            result = await agent.run("go")
            return result.output, repr(result.usage)

        async with started(converse) as (world, run):
            assert await world.finish(run.result()) == await converse(None)
            read = [getattr(item, "value", "<again>") async for item in run.read(tokens)]

    last_marker = max(n for n, value in enumerate(read) if value in ("", "<again>"))
    assert "".join(read[last_marker + 1 :]) == TEXT


class Redacting(WrapperModel):
    async def request(self, messages, *args):
        return await super().request([ModelRequest.user_text_prompt("redacted")], *args)


def is_echo(response: ModelResponse) -> bool:
    return response.text == "go"


@pytest.mark.parametrize(
    ("wrap", "answer"),
    [
        (Redacting, "redacted"),
        (lambda model: WrapperModel(FallbackModel(Redacting(model))), "redacted"),
        (lambda model: FallbackModel(model, scripted(), fallback_on=is_echo), "got []"),
    ],
)
@in_loop
async def test_tokens_skip_no_code_of_an_ordinary_request(wrap, answer):
    async with (
        served(script=lambda request: Reply(request.prompts[0])) as (_, model),
        started(durable(wrap(model), options={"tokens": tokens})) as (world, run),
    ):
        assert await world.finish(run.result()) == answer
        assert [item.value async for item in run.read(tokens)] == [answer]


@in_loop
async def test_the_first_model_of_a_fallback_model_keeps_its_own_retries():
    async with served(Refusal(500, retry_after="0.001")) as (_, model):
        assert (await outcome_of(durable(FallbackModel(model, scripted()))))[0] == TEXT


@in_loop
async def test_a_fallback_leaves_the_providers_client_open_for_other_runs():
    async with served(Refusal(400), Reply(TEXT), Refusal(400)) as (_, model):
        spare = OpenAIChatModel("spare", provider=model.provider)
        agent = durable(model, ModelFallback(spare), options={"models": {"spare": spare}})
        await agent.run("go")
        assert model.client.is_closed()

        assert (await outcome_of(agent))[0] == TEXT

        assert not model.client.is_closed()


def test_a_fallback_follows_the_timeout_of_a_request():
    async def hang(messages, info):
        await asyncio.Event().wait()

    model, spare = FunctionModel(hang), scripted()
    options = {"timeout": "1h", "retry": fusee.Retry(2), "models": {"spare": spare}}
    alone, backed = (durable(model, *one, options=options) for one in ([], [ModelFallback(spare)]))

    async def converse(ctx):
        with pytest.raises(fusee.StepTimeout):
            await alone.run("go")
        return (await backed.run("go")).output

    async def scenario(sim):
        return await sim.engine.run(chat, "chat")

    chat = workflow_of(converse)

    assert Simulator([chat]).run(scenario) == "got []"


@in_loop
async def test_a_count_of_tokens_is_retried_also_if_the_agent_retries_its_requests():
    class Counting(WrapperModel):
        async def count_tokens(self, *request):
            if fusee.current_step().attempt == 1:
                raise ModelHTTPError(503, "test")
            return RequestUsage()

    agent = durable(Counting(scripted()), RetryOnModelErrors())

    async def converse(ctx):
        await agent.run("go", usage_limits=UsageLimits(count_tokens_before_request=True))

    assert [step.attempts for step in (await outcome_of(converse))[1]] == [2, 1]


async def act() -> str:
    return "done"


@in_loop
async def test_a_cancellation_ends_a_request_in_the_middle_of_its_answer():
    async with (
        served(Reply(TEXT, pause_after=1)) as (_, model),
        started(durable(model, options={"tokens": tokens})) as (world, run),
    ):
        await run.latest(tokens)

        await run.cancel()

        with pytest.raises(fusee.WorkflowCancelled):
            await world.finish(run.result())


@in_loop
async def test_a_model_that_is_named_by_a_string_is_built_before_any_workflow(monkeypatch):
    with ModelServer(turns(Reply(TEXT))) as server:
        monkeypatch.setenv("OPENAI_BASE_URL", server.url)
        agent = durable("openai:test")
        monkeypatch.delenv("OPENAI_API_KEY")
        monkeypatch.setenv("OPENAI_BASE_URL", "http://127.0.0.1:9/v1")

        assert (await outcome_of(agent))[0] == TEXT


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_each_call_of_an_mcp_server_is_a_step_that_a_replay_does_not_repeat(tmp_path):
    program, calls = Path(__file__).with_name("mcp_server_for_pydantic_ai.py"), tmp_path / "calls"
    transport = StdioTransport(
        sys.executable, [str(program), str(calls)], log_file=tmp_path / "log"
    )
    stock = MCPToolset(transport, id="stock", include_instructions=True)
    turn = [("count", {"item": "tea"}), ("count", {"item": "milk"})]
    agent = durable(scripted(turn), toolsets=[stock])

    try:
        async with agent, started(agent) as (world, run):
            assert await world.finish(run.result()) == "got [3, 4]"
            steps = await steps_of(run)
            again = await run.reset(to=steps[-1].position, repeat_effects=True)
            assert await world.finish(again.result()) == "got [3, 4]"
    finally:
        await transport.close()

    assert sorted(calls.read_text().split()) == ["milk", "tea"]
    assert "Count in boxes." in steps[-1].input
    called = [json.loads(step.input)["input"] for step in steps if step.name.endswith(".count")]
    assert called == [{"tool_args": args} for _, args in turn]
    assert {step.name.removeprefix("helper.") for step in steps} == {
        "list_tools.stock", "instructions.stock", "model", "mcp.stock.count",
    }  # fmt: skip


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_workflow_code_may_enter_the_agent_and_each_mcp_step_is_retried(tmp_path):
    class Unsteady(MCPToolset):
        async def __aenter__(self):
            if fusee.current_step().attempt == 1:
                raise ConnectionError("not yet")
            return await super().__aenter__()

    program = Path(__file__).with_name("mcp_server_for_pydantic_ai.py")
    arguments = [str(program), str(tmp_path / "calls")]
    transport = StdioTransport(sys.executable, arguments, log_file=tmp_path / "log")
    agent = durable(
        scripted([("count", {"item": "tea"})]),
        toolsets=[Unsteady(transport, id="stock", include_instructions=True, init_timeout=240)],
        options={"tool_retry": fusee.Retry(2)},
    )

    async def converse(ctx):
        async with agent:
            return (await agent.run("go")).output

    try:
        result, steps = await outcome_of(converse)
    finally:
        await transport.close()

    assert result == "got [3]"
    assert {step.attempts for step in steps if ".stock" in step.name} == {2}


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("keep_alive", [False, True])
@in_loop
async def test_a_call_in_a_new_mcp_session_is_refused_if_strict(keep_alive, tmp_path):
    program, calls = Path(__file__).with_name("mcp_server_for_pydantic_ai.py"), tmp_path / "calls"
    transport = StdioTransport(
        sys.executable, [str(program), str(calls)], keep_alive=keep_alive, log_file=tmp_path / "log"
    )
    agent = durable(
        scripted([("shop_count", {"item": "tea"})], [("shop_count", {"item": "milk"})]),
        toolsets=[MCPToolset(transport, id="stock", init_timeout=240).prefixed("shop")],
        options={"strict_context": True},
    )

    try:
        outcome, _ = await outcome_of(agent)
    finally:
        await transport.close()

    assert ("got [3, 4]" if keep_alive else "gets a new MCP session") in str(outcome)
    assert calls.read_text().split() == (["tea", "milk"] if keep_alive else ["tea"])


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_workflow_code_reads_the_resources_and_prompts_that_plain_code_does(tmp_path):
    program = Path(__file__).with_name("mcp_server_for_pydantic_ai.py")
    transport = StdioTransport(sys.executable, [str(program)], log_file=tmp_path / "log")
    stock = MCPToolset(transport, id="stock", init_timeout=240)
    durable(scripted(), toolsets=[stock])

    async def converse(ctx):
        with pytest.raises(MCPError) as raised:
            await stock.read_resource("stock://missing")
        resources = await stock.list_resources()
        logo = await stock.read_resource(resources[0])
        values = [
            (raised.value.code, resources, type(logo), logo.data, logo.media_type),
            await stock.list_resource_templates(),
            await stock.read_resource(uri="stock://items/tea"),
            await stock.list_prompts(),
            await stock.get_prompt("order", {"item": "tea"}),
        ]
        return [repr(value) for value in values]

    try:
        assert await result_after_every_crash(converse) == await converse(None)
    finally:
        await transport.close()


@pytest.mark.parametrize("key", [None, bytes(range(32))], ids=["plain", "encrypted"])
@in_loop
async def test_no_file_holds_the_conversation_of_an_engine_with_a_key(key, tmp_path):
    async def look(ctx: RunContext[str], what: str) -> str:
        return "canary-result"

    model = scripted([("look", {"what": "canary-argument"})])
    agent = durable(model, tools=[look], options={"tokens": tokens})

    async def converse(ctx):
        return (await agent.run("canary-prompt", deps="canary-deps")).output

    chat = workflow_of(converse)
    async with fusee.Engine.open(tmp_path / "data", workflows=[chat], key=key) as engine:
        assert "canary-result" in await engine.run(chat, "chat")

    files = await asyncio.to_thread(lambda: [p for p in tmp_path.rglob("*") if p.is_file()])
    stored = [path.read_bytes() for path in files]
    for canary in (b"canary-prompt", b"canary-deps", b"canary-argument", b"canary-result"):
        assert any(canary in data for data in stored) == (key is None)


@in_loop
async def test_an_agent_without_the_capability_does_not_reach_its_model():
    async with served() as (server, model):
        error, _ = await outcome_of(Agent(model))

    assert isinstance(error, fusee.IllegalInWorkflow)
    assert server.requests == []


TRAVEL = turns(
    Reply("Let me look.", calls=[("weather", {"city": "Oslo"}), ("weather", {"city": "Rome"})]),
    Reply(calls=[("choose", {})]),
    Reply(calls=[("book", {"city": "Rome"})]),
    lambda request: Reply(", ".join(request.results)),
)


@pytest.fixture(scope="module")
def killer(tmp_path_factory):
    def script(request):
        is_guide = request.instructions == "guide"
        return Reply(calls=[("final_result", {"city": "Rome"})]) if is_guide else TRAVEL(request)

    application = "tests.agents.pydantic_ai_application"
    with Killer(application, script, tmp_path_factory.mktemp("kills")) as killer:
        yield killer


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("mode", MODES)
def test_a_kill_in_every_step_repeats_only_that_step(killer, mode):
    result, (steps, answers) = killer.check(mode, parallel={"weather Oslo", "weather Rome"})

    assert result == ["rain in Oslo, rain in Rome, Rome, Ada flies to Rome", 5, 75]
    assert answers == ["Let me look.", result[0]]
    assert steps == [
        "travel.model", "travel.tool.weather", "travel.tool.weather", "travel.model", "guide.model",
        "travel.model", "travel.deferred_tool_calls", "travel.tool.book", "travel.model",
    ]  # fmt: skip


@pytest.mark.parametrize(
    "wrap",
    [
        lambda tools: tools.prefixed("shop"),
        lambda tools: tools.renamed({"shop_pay": "pay"}),
        lambda tools: CombinedToolset([FunctionToolset(id="other"), tools]).prefixed("shop"),
    ],
)
@in_loop
async def test_a_renamed_tool_keeps_the_options_of_its_function(wrap):
    @fusee.step(retry=fusee.Retry(2))
    async def pay() -> int:
        return 1 // (fusee.current_step().attempt - 1)

    agent = durable(scripted([("shop_pay", {})]), toolsets=[wrap(FunctionToolset([pay], id="s"))])

    assert (await outcome_of(agent))[0] == "got [1]"
