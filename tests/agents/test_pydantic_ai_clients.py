"""Pydantic AI with real clients: `openai` on loopback, an MCP server, and processes that die."""

import asyncio
import json
import sys
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from fastmcp.client.transports import StdioTransport
from pydantic_ai import Agent, RunContext
from pydantic_ai.capabilities import ModelFallback, RetryOnModelErrors
from pydantic_ai.exceptions import (
    ModelConnectionError,
    ModelHTTPError,
    ModelQuotaExceededError,
    ModelRateLimitError,
    ModelRequestRejectedError,
)
from pydantic_ai.mcp import MCPToolset
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.openai import OpenAIProvider

import fusee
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
