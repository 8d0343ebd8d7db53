"""An agent loop whose user can speak between its tool calls: it type-checks, and it runs."""

from __future__ import annotations

import asyncio
from typing import Any, Literal

import msgspec

import fusee
from fusee import Context, Engine, Query, RateLimit, Retry, Update, workflow
from tests.support.aio import in_loop

llm = RateLimit("llm", 600, per="1m", burst=50)


class ToolCall(msgspec.Struct, frozen=True):
    id: str
    tool: str
    args: dict[str, Any]


class Message(msgspec.Struct, frozen=True):
    role: Literal["system", "user", "assistant", "tool"]
    content: str
    calls: tuple[ToolCall, ...] = ()


class Turn(msgspec.Struct, frozen=True):
    history: tuple[Message, ...]


tools_may_end: list[asyncio.Event] = []


@fusee.step(read_only=True, retry=Retry(8, max="30s"), timeout="2m", limit=llm)
async def complete(history: tuple[Message, ...]) -> Message:
    if len(history) == 1:
        calls = ToolCall("1", "search", {"for": "tea"}), ToolCall("2", "stock", {})
        return Message("assistant", "looking", calls)
    return Message("assistant", f"you said: {history[-1].content}")


@fusee.step(retry=Retry(3), heartbeat="20s")
async def run_tool(call: ToolCall) -> Message:
    await tools_may_end[-1].wait()
    return Message("tool", f"{call.tool} done")


transcript = Query[None, tuple[Message, ...]]("transcript")
say = Update[str, str]("say")


@workflow
async def agent(ctx: Context, turn: Turn) -> str:
    history = list(turn.history)
    inbox: asyncio.Queue[str] = asyncio.Queue()

    @ctx.on_query(transcript)
    def _transcript() -> tuple[Message, ...]:
        return tuple(history)

    @ctx.on_update(say)
    async def _say(text: str) -> str:
        await inbox.put(text)
        return f"queued behind {inbox.qsize() - 1}"

    while True:
        reply = await ctx.step(complete, tuple(history))
        history.append(reply)
        if reply.calls:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(_tool(ctx, call)) for call in reply.calls]
            history += [task.result() for task in tasks]
        elif inbox.empty():
            return reply.content
        while not inbox.empty():
            history.append(Message("user", inbox.get_nowait()))
        if ctx.journal_size() > 5:
            return ctx.continue_as_new(Turn(tuple(history)))


async def _tool(ctx: Context, call: ToolCall) -> Message:
    return await ctx.step(f"tool:{call.tool}", run_tool, call)


@in_loop
async def test_what_the_user_says_during_tool_calls_reaches_the_model_in_the_next_run() -> None:
    tools_may_end.append(asyncio.Event())
    async with Engine.open(":memory:", workflows=[agent]) as engine:
        run = await engine.start(agent, "chat", Turn((Message("user", "find tea"),)))

        answers = [await run.update(say, text) for text in ("green", "loose", "cheap")]
        tools_may_end[-1].set()

        assert answers == ["queued behind 0", "queued behind 1", "queued behind 2"]
        assert await run.result() == "you said: cheap"
        assert len(await run.query(transcript)) == 8
        assert (await run.describe()).continued_as == 2
