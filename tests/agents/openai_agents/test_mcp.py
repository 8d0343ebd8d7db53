"""The tools of a real MCP server."""

import asyncio
import sys

import pytest
from agents import Runner, UserError
from agents.mcp import MCPServerManager, MCPServerStdio, MCPServerStreamableHttp

import fusee
from fusee.integrations.openai_agents import DurabilityError, durable
from tests.agents.openai_agents.support import (
    AT_ONCE,
    assistant,
    call,
    converse,
    finished,
    results,
    started,
)
from tests.support import children
from tests.support.waiting import until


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


def stock_server(command=sys.executable):
    arguments = ["-m", "tests.agents.openai_agents.mcp_server"]
    parameters = {"command": command, "args": arguments, "env": children.environment()}
    return MCPServerStdio(parameters, client_session_timeout_seconds=120)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.stays("a connection lasts while its run is in memory")
@pytest.mark.parametrize("origin", ["workflow", "module", "connected"])
def test_workflow_code_may_enter_a_server(origin, tmp_path):
    shared, used = stock_server(), []
    first = assistant(call("count"), call("count"), "Two.")

    async def code():
        async with stock_server() if origin == "workflow" else shared as server:
            used.append(server)
            prompt = await server.get_prompt("greeting", {"name": "Ada"})
            await fusee.current_context().wait_for("go")
            await Runner.run(durable(first.clone(mcp_servers=[server])), "hi")
        return prompt.messages[0].content.text

    async def main():
        if origin == "connected":
            await shared.connect()
        async with started(code, tmp_path) as run:
            await until(run.journal, lambda journal: len(journal) == 2, every_s=0.01)
        async with started(code, tmp_path) as run:
            await run.signal("go")
            chat = await finished(run)
        if origin == "connected":
            assert shared.session is not None
            await shared.cleanup()
        await until(lambda: all(server.session is None for server in used), every_s=0.01)
        return chat

    assert asyncio.run(main()).result == "Greet Ada."
    assert [part["text"] for (part,) in results(first.model)] == ["1", "2"]


@pytest.mark.real
def test_connecting_and_listing_have_the_retries_of_a_tool_but_not_its_timeout(tmp_path):
    server = stock_server(str(tmp_path / "missing"))
    agent = durable(
        assistant("Never.", mcp_servers=[server]), tool_retry=AT_ONCE, tool_timeout=1e-6
    )

    async def code():
        async with server:
            with pytest.raises(FileNotFoundError):
                await Runner.run(agent, "hi")

    (listing,) = converse(code).journal

    assert (listing.name, listing.attempts) == ("Assistant.list_mcp_tools", 3)


def test_the_credentials_in_the_address_of_a_server_are_not_recorded():
    server = MCPServerStreamableHttp({"url": "http://ada:canary@127.0.0.1:9/mcp?key=canary"})

    async def code():
        with pytest.raises(UserError, match="connect"):  # It sends nothing without a connection.
            await server.list_prompts()

    recorded = converse(code).input("mcp.list_prompts")["server"]

    assert recorded == "streamable_http: http://127.0.0.1:9/mcp"


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("in_parallel", [False, True])
def test_a_manager_drops_a_missing_server_and_the_other_lists_its_tools(in_parallel, tmp_path):
    async def code():
        servers = [stock_server(str(tmp_path / "missing")), stock_server()]
        async with MCPServerManager(
            servers, connect_timeout_seconds=120, connect_in_parallel=in_parallel
        ) as manager:
            (server,) = manager.active_servers
            return [tool.name for tool in await server.list_tools()]

    chat = converse(code)

    assert "stock" in chat.result
    assert chat.steps == ["mcp.connect", "mcp.connect", "mcp.list_tools"]


@pytest.mark.real
@pytest.mark.slow
def test_a_filter_that_changes_the_context_is_reported():
    server = stock_server()
    server.tool_filter = lambda context, tool: context.run_context.context.append(tool.name)
    agent = durable(assistant("Never.", mcp_servers=[server]), strict_context=True)

    async def code():
        async with server:
            await Runner.run(agent, "hi", context=[])

    with pytest.raises(DurabilityError, match="tool_filter"):
        converse(code)
