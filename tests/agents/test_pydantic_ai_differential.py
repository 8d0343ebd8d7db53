"""A durable agent has the requests, tool calls, output and usage of the plain agent."""

import asyncio
import json
import os
import random
import re
from collections import Counter
from contextlib import asynccontextmanager

import pytest
from pydantic_ai.providers.openai import OpenAIProvider

from fusee.integrations.pydantic_ai import usage, values
from tests.agents.kills import Killer
from tests.agents.model_server import ModelServer
from tests.agents.pydantic_ai_generated import VALUES, Program
from tests.agents.pydantic_ai_worlds import workflow_of
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

SEEDS = range(int(os.environ.get("FUSEE_AGENT_SEEDS", "12")))
pytestmark = pytest.mark.usefixtures("no_warning_is_logged")


def text_of(request):
    """Return a request without its transport, and without the server's count in its IDs."""
    body = {name: value for name, value in request.body.items() if not name.startswith("stream")}
    return re.sub(r"(call|msg)_\d+", r"\1", json.dumps(body))


@asynccontextmanager
async def built(program, *, is_durable):
    """Yield a program's `converse`, and a list that collects its requests and tool calls."""
    calls = []

    def script(request):
        calls.append(text_of(request))
        return program.script(request)

    with ModelServer(script) as server:
        provider = OpenAIProvider(base_url=server.url, api_key="dummy")
        async with provider.client:
            yield program.build(provider, calls.append, is_durable=is_durable), calls


async def run_plain(program):
    async with built(program, is_durable=False) as (converse, calls):
        return await converse(None), Counter(calls)


async def compare(program, crashes=2):
    expected, expected_calls = await run_plain(program)
    async with built(program, is_durable=True) as (converse, calls):
        chat = workflow_of(converse)
        async with opened(chat) as world:
            outcome = await world.finish(world.engine.run(chat, "chat"))
        assert sorted(calls) == sorted(expected_calls.elements()), "the calls differ"
        assert outcome == expected, "the outcomes differ"

        points = range(1, len(world.log))
        for kept in random.Random(program.seed).sample(points, min(crashes, len(points))):
            calls.clear()
            async with opened(chat, log=world.log[:kept]) as later:
                outcome = await later.finish(later.engine.get("chat", "chat").result())
            assert not Counter(calls) - expected_calls, f"the calls differ after commit {kept}"
            assert outcome == expected, f"the outcomes differ after commit {kept}"


def calling(tool, numbers):
    program = Program(2)
    program.plans = {"A": [[(tool, {"label": "A", "number": number}) for number in numbers]]}
    return program


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
@in_loop
async def test_a_generated_agent_behaves_like_the_plain_one_also_after_a_crash(seed):
    await compare(Program(seed))


@in_loop
async def test_the_model_sees_every_kind_of_result_as_without_fusee():
    await compare(calling("fetch", range(len(VALUES))), crashes=0)


@pytest.mark.slow
@pytest.mark.parametrize("tool", ["pay", "greet"])
@in_loop
async def test_a_tool_gets_the_plain_arguments_and_deps_after_every_crash(tool, caplog):
    await compare(calling(tool, [5, 9]), crashes=100)

    assert "strict_context" not in caplog.text
    caplog.clear()  # A replay notes that a payment has another ID.


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "difference"),
    [(values, "_tool_results_in", "calls"), (usage.StepUsage, "note_in", "outcomes")],
    ids=["aliases are dropped", "the usage of a failed tool is dropped"],
)
@in_loop
async def test_the_generated_agents_reveal_a_deliberate_bug(owner, name, difference, monkeypatch):
    async def compare_all():
        for seed in SEEDS:
            await compare(Program(seed), crashes=0)

    monkeypatch.setattr(owner, name, lambda *arguments: [])

    with pytest.raises(AssertionError, match=f"the {difference} differ"):
        await compare_all()


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize(("seed", "mode"), [(7, "standalone"), (4, "server"), (2, "group")])
def test_a_generated_agent_behaves_like_the_plain_one_with_a_kill_in_each_call(
    seed, mode, tmp_path
):
    program, application = Program(seed), "tests.agents.pydantic_ai_generated"
    expected, expected_calls = asyncio.run(run_plain(program))

    with Killer(application, program.script, tmp_path, GENERATED_SEED=str(seed)) as killer:
        (outcome, _), labels = killer._converse(mode, armed=True)

    tool_calls = {label for label in labels if not label.startswith("model ")}
    assert tool_calls | set(map(text_of, killer.server.requests)) == set(expected_calls)
    assert min(Counter(labels).values()) > 1
    assert outcome == expected
