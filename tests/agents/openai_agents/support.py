"""Runs workflow code with agents, and replays it."""

import asyncio
import json
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import count
from typing import Any

from agents import Agent, ModelSettings, OpenAIChatCompletionsModel, OpenAIResponsesModel, Runner
from agents.testing import ScriptedModel, assistant_message, function_call
from openai import AsyncOpenAI, DefaultAsyncHttpxClient

import fusee
from fusee.integrations.openai_agents import durable
from tests.agents.settings import WARNING

APIS = (OpenAIResponsesModel, OpenAIChatCompletionsModel)
AT_ONCE = fusee.Retry(3, initial="1ms")
_replayed = fusee.Query[None, Any]("replayed")
_calls = count()
_http = DefaultAsyncHttpxClient()
"""The scripted server closes each connection, so the event loops of all tests can share this."""


def call(name, **arguments):
    return function_call(name, arguments, call_id=f"call_{next(_calls)}")


def scripted(*turns):
    """Return the SDK's test model. A turn is a text, a call, or a list of calls."""

    def items(turn):
        if isinstance(turn, str):
            return [assistant_message(turn)]
        return turn if isinstance(turn, list | Exception) else [turn]

    return ScriptedModel(map(items, turns))


def assistant(*turns, **fields):
    return durable(Agent("Assistant", model=scripted(*turns), **fields))


def client_of(url):
    """Return the real client, with its default of two retries."""
    return AsyncOpenAI(base_url=url, api_key="dummy", http_client=_http)


def served(server, api=OpenAIResponsesModel, **fields):
    fields.setdefault("model_settings", ModelSettings(include_usage=True))
    return Agent("Assistant", model=api("small", client_of(server.url)), **fields)


def results(model):
    """Return the results of tools that a test model saw last."""
    return [i["output"] for i in model.last_call.input if i.get("type") == "function_call_output"]


@dataclass
class Conversation:
    result: Any
    journal: list[fusee.JournalEntry]

    @property
    def steps(self):
        return [entry.name for entry in self.journal if entry.kind == "step"]

    def input(self, name):
        return json.loads(next(entry.input for entry in self.journal if entry.name == name))


@asynccontextmanager
async def started(code, path=":memory:", **settings):
    """Start `code()` as workflow code, or attach to its run, and yield the run."""

    @fusee.workflow(name="chat")
    async def chat(ctx: fusee.Context) -> Any:
        result = None
        ctx.on_query(_replayed)(lambda: result)
        result = await code()
        return result

    async with fusee.Engine.open(path, workflows=[chat], **WARNING | settings) as engine:
        yield await engine.options(on_conflict="use_existing").start(chat, "chat")


async def finished(run):
    """Wait for a run, and check that a replay gives the same result. Raises the code's error."""
    try:
        result = await run.result()
    except fusee.WorkflowFailed as failed:
        raise failed.__cause__ from None
    assert await run.query(_replayed) == result
    return Conversation(result, await run.journal())


def converse(code, **settings):
    async def main():
        async with started(code, **settings) as run:
            return await finished(run)

    return asyncio.run(main())


def ask(agent, question="hi", *, strict=None, **arguments):
    """Return the conversation of one question, whose result is the final output."""

    async def code():
        return (await Runner.run(agent, question, **arguments)).final_output

    return converse(code, strict=strict)
