"""Scripted models for Pydantic AI, and runs of an agent that are cut off at every commit."""

import json
from contextlib import asynccontextmanager
from typing import Any

from pydantic_ai import Agent
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.models.function import DeltaToolCall, FunctionModel

import fusee
from fusee.integrations.pydantic_ai import FuseeDurability
from tests.agents.settings import WARNING
from tests.support.memory_worlds import opened


def results_in(messages):
    return [p.content for m in messages for p in m.parts if isinstance(p, ToolReturnPart)]


def scripted(*turns, seen=None):
    """Return a model that makes the calls of each turn, and then says what the tools returned."""

    async def respond(messages, info):
        if seen is not None:
            seen.append(messages)
        turn = sum(isinstance(message, ModelResponse) for message in messages)
        if turn >= len(turns):
            return ModelResponse([TextPart(f"got {results_in(messages)}")])
        calls = enumerate(turns[turn])
        return ModelResponse([ToolCallPart(*call, f"call-{turn}-{n}") for n, call in calls])

    async def stream(messages, info):
        for n, part in enumerate((await respond(messages, info)).parts):
            if isinstance(part, TextPart):
                for word in part.content.split(" "):
                    yield f"{word} "
            else:
                args = json.dumps(part.args)
                yield {n: DeltaToolCall(part.tool_name, args, tool_call_id=part.tool_call_id)}

    return FunctionModel(respond, stream_function=stream)


def durable(model, *capabilities, options=None, name="helper", **settings):
    capabilities = [*capabilities, FuseeDurability(**options or {})]
    return Agent(model, name=name, capabilities=capabilities, **settings)


def workflow_of(converse):
    """Return a workflow that calls `converse(ctx)`, or runs an agent and returns its output."""

    @fusee.workflow(name="chat")
    async def chat(ctx: fusee.Context) -> Any:
        if isinstance(converse, Agent):
            return (await converse.run("go")).output
        return await converse(ctx)

    return chat


@asynccontextmanager
async def started(converse, **settings):
    chat = workflow_of(converse)
    async with opened(chat, **WARNING, **settings) as world:
        yield world, await world.engine.start(chat, "chat")


async def steps_of(run):
    return [entry for entry in await run.journal() if entry.kind == "step"]


async def outcome_of(converse, **settings):
    """Return the result of a run, or the error that has failed it, and its steps."""
    async with started(converse, **settings) as (world, run):
        try:
            result = await world.finish(run.result())
        except fusee.WorkflowFailed as failed:
            result = failed.__cause__
        return result, await steps_of(run)


async def result_after_every_crash(converse):
    """Return the result of a run, which a restart after any of its commits must give too."""
    async with started(converse) as (world, run):
        expected = await world.finish(run.result())
        names = [entry.name for entry in await run.journal()]
    for kept in range(1, len(world.log)):
        async with opened(workflow_of(converse), log=world.log[:kept], **WARNING) as later:
            run = later.engine.get("chat", "chat")
            assert await later.finish(run.result()) == expected, f"after {kept} commits"
            assert sorted(entry.name for entry in await run.journal()) == sorted(names)
    return expected
