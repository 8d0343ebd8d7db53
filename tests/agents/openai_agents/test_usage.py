"""A durable agent reports the usage and the errors of the plain one."""

import asyncio
import re

import pytest
from agents import (
    Agent,
    ModelRetrySettings,
    ModelSettings,
    ModelTimeoutError,
    RunContextWrapper,
    Runner,
    Usage,
    function_tool,
    retry_policies,
)

import fusee
from fusee.integrations.openai_agents import durable
from fusee.testing import Simulator
from tests.agents.model_server import ModelServer, Refusal, Reply
from tests.agents.openai_agents.support import (
    APIS,
    AT_ONCE,
    ask,
    assistant,
    call,
    converse,
    scripted,
    served,
)

tokens = fusee.Stream[str]("tokens")


async def outcome(agent):
    wrapper = RunContextWrapper(None)
    try:
        output = (await Runner.run(agent, "hi", context=wrapper)).final_output
    except Exception as error:
        output = type(error).__name__
    return [output, wrapper.usage.requests, wrapper.usage.total_tokens]


@pytest.mark.parametrize("api", APIS)
@pytest.mark.parametrize("stream", [None, tokens], ids=["whole", "tokens"])
@pytest.mark.parametrize(
    "answer",
    [
        Reply("Hi."),
        Reply(is_incomplete=True),
        Reply("a b", is_incomplete=True),
        Reply("a b", break_after=1),
        Refusal(503),
    ],
    ids=["answer", "empty", "incomplete", "broken", "refused"],
)
def test_a_request_ends_as_without_a_workflow(api, stream, answer):
    with ModelServer(lambda _: answer) as server:
        agent = served(server, api, model_settings=ModelSettings(retry={"max_retries": 0}))
        durable(agent, tokens=stream, retry=fusee.Retry(1))

        assert converse(lambda: outcome(agent)).result == asyncio.run(outcome(agent))


def test_the_requests_of_a_tool_that_raises_are_counted():
    @function_tool
    async def research(wrapper: RunContextWrapper) -> None:
        await Runner.run(Agent("Clerk", model=scripted("Found.")), "more", context=wrapper)
        for size in range(1000):
            wrapper.usage.add(Usage(requests=1, input_tokens=size, total_tokens=size))
        raise KeyError

    plain, agent = (assistant(call("research"), "Sorry.", tools=[research]) for _ in "12")

    assert converse(lambda: outcome(agent)).result == asyncio.run(outcome(plain))


@pytest.mark.stays("the usage of a failed attempt waits in memory for the last one")
@pytest.mark.parametrize("failures", [2, 3])
def test_the_usage_of_every_attempt_of_a_tool_is_counted(failures):
    @function_tool
    async def research(wrapper: RunContextWrapper) -> None:
        wrapper.usage.add(Usage(requests=10))
        if fusee.current_step().attempt <= failures:
            raise KeyError

    agent = durable(assistant(call("research"), "Done.", tools=[research]), tool_retry=AT_ONCE)

    assert converse(lambda: outcome(agent)).result == ["Done.", 32, 0]


@pytest.mark.parametrize(
    ("attempts", "delay", "requests", "reasons"),
    [
        (2, "1ms", 22, []),
        (1, "1ms", 2, ["it timed out or failed"]),
        (2, "2h", 12, ["its run left memory"]),
    ],
)
def test_the_usage_before_a_timeout_is_counted_or_reported(attempts, delay, requests, reasons):
    @function_tool
    @fusee.step(timeout=1, retry=fusee.Retry(attempts, initial=delay, max=delay))
    async def research(wrapper: RunContextWrapper) -> None:
        wrapper.usage.add(Usage(requests=10))
        if fusee.current_step().attempt == 1:
            await asyncio.Future()

    @fusee.workflow
    async def chat(ctx: fusee.Context) -> int:
        return (await outcome(agent))[1]

    async def scenario(sim):
        return await (await sim.engine.start(chat, "chat")).result()

    agent = assistant(call("research"), "Done.", tools=[research])

    assert (sim := Simulator([chat])).run(scenario) == requests
    assert re.findall("usage lacks .* before (.*);", "\n".join(sim.world.log)) == reasons


def test_the_time_limit_of_the_model_settings_ends_a_request():
    with ModelServer(lambda _: Reply("Late.", pause_after=0)) as server:
        agent = durable(served(server, model_settings=ModelSettings(timeout=0.2)))

        with pytest.raises(ModelTimeoutError, match=r"after 0\.2 seconds"):
            ask(agent)


@pytest.mark.parametrize(
    ("policy", "attempts"), [(retry_policies.network_error(), 2), (retry_policies.never(), 1)]
)
def test_a_timeout_is_retried_as_the_model_settings_ask(policy, attempts):
    settings = ModelSettings(timeout=0.05, retry=ModelRetrySettings(max_retries=1, policy=policy))

    async def code():
        with pytest.raises(ModelTimeoutError):
            await Runner.run(agent, "hi")

    with ModelServer(lambda _: Reply("Late.", pause_after=0)) as server:
        agent = durable(served(server, model_settings=settings), retry=AT_ONCE)

        assert converse(code).journal[0].attempts == attempts


def test_a_request_that_timed_out_counts_in_the_usage():
    model = scripted("Done.")
    answer = model.get_response

    async def hang_once(*args, **kwargs):
        if fusee.current_step().attempt == 1:
            await asyncio.Future()
        return await answer(*args, **kwargs)

    model.get_response = hang_once
    retry = ModelRetrySettings(max_retries=1, policy=retry_policies.network_error())
    agent = Agent("Assistant", model=model, model_settings=ModelSettings(timeout=0.5, retry=retry))
    durable(agent, retry=AT_ONCE)

    assert converse(lambda: outcome(agent)).result == ["Done.", 2, 0]


@pytest.mark.parametrize("refusal", [Refusal(500), Refusal(429, retry_after="3000")])
def test_the_time_limit_of_the_model_settings_covers_retries(refusal):
    with ModelServer(lambda _: refusal) as server:
        agent = served(server, model_settings=ModelSettings(timeout=0.2))

        with pytest.raises(ModelTimeoutError):
            ask(durable(agent, retry=fusee.Retry(None, initial="50ms")))


def test_a_nested_agent_keeps_its_own_time_limit():
    clerk = Agent("Clerk", model=scripted("Found."), model_settings=ModelSettings(timeout=500))
    fields = {"tools": [clerk.as_tool("clerk", "")], "model_settings": ModelSettings(timeout=600)}
    agent = assistant(call("clerk", input="hi"), "Done.", **fields)

    assert {entry.kind for entry in ask(agent).journal} == {"step"}
    assert [one.model.last_call.model_settings.timeout for one in (agent, clerk)] == [600, 500]
