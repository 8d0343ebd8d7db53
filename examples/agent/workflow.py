"""The agent loop: ask the model, run the tools that it calls, and repeat until it answers."""

from __future__ import annotations

import asyncio

import fusee
from examples.agent.messages import Message
from examples.agent.model import complete
from examples.agent.tools import run_tool


@fusee.workflow
async def agent(ctx: fusee.Context, task: str, tickets_file: str) -> str:
    history = [Message("user", task)]
    while True:
        # Each call passes the whole history. The journal stores only what was added to it.
        reply = await ctx.step(complete, history)
        history.append(reply)
        if not reply.calls:
            return reply.content
        history += await asyncio.gather(
            *(ctx.step(run_tool, call, tickets_file) for call in reply.calls)
        )
