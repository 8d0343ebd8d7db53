"""The tools of a real MCP server."""

import asyncio
import sys

import pytest
from agents import Runner
from agents.mcp import MCPServerStdio

from tests.agents.openai_agents.support import assistant, call, finished, results, started
from tests.support import children


@pytest.mark.real
@pytest.mark.slow
def test_listing_and_calling_are_steps_that_a_replay_does_without_the_server():
    server = MCPServerStdio(
        {
            "command": sys.executable,
            "args": ["-m", "tests.agents.openai_agents.mcp_server"],
            "env": children.environment(),
        },
        client_session_timeout_seconds=120,
        tool_filter=lambda context, tool: tool.name != context.run_context.context["without"],
        require_approval={"stock": "always"},
        custom_data_extractor=lambda context: {"tool": context.tool_name},
    )
    agent = assistant(call("count"), call("stock", item="tea"), "Three.", mcp_servers=[server])
    outside = assistant(call("count"), "Two.", mcp_servers=[server])

    async def code():
        state = (await Runner.run(agent, "hi", context={"without": "hidden"})).to_state()
        state.approve(*state.get_interruptions())
        result = await Runner.run(agent, state)
        return [item.custom_data for item in result.new_items if hasattr(item, "output")]

    async def main():
        await server.connect()
        async with started(code) as run:
            try:
                await run.result()
                await Runner.run(outside, "hi", context={"without": ""})
            finally:
                await server.cleanup()
            return await finished(run)

    chat = asyncio.run(main())

    assert chat.result == [{"tool": "count"}, {"tool": "stock"}]
    assert chat.steps[:3] == ["Assistant.list_mcp_tools", "Assistant.model", "Assistant.tool.count"]
    assert (chat.journal[3].name, chat.journal[3].outcome) == ("Assistant.list_mcp_tools", "null")
    assert "Assistant.tool.stock" in chat.steps
    assert [tool.name for tool in agent.model.last_call.tools] == ["stock", "count"]
    assert [part["text"] for (part,) in results(agent.model)] == ["1", "3 of tea"]
    assert [part["text"] for (part,) in results(outside.model)] == ["2"]
