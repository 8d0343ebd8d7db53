"""The conversation with the OpenAI Agents SDK."""

from __future__ import annotations

from typing import Any, NoReturn

from agents import Agent, Model, ModelResponse, Runner, Usage, function_tool, set_tracing_disabled
from agents.testing import assistant_message, function_call

from bench.agent_loops import INSTRUCTIONS, Conversation, EngineName, tool_for

set_tracing_disabled(True)


class Reader(Model):
    """Calls the tool until the prompt's number is reached.

    The SDK's `ScriptedModel` copies the whole history in each turn, which would hide the engine.
    """

    async def get_response(
        self, system_instructions: str | None, input: Any, *args: Any, **kwargs: Any
    ) -> ModelResponse:
        read, wanted = len(input) // 2, int(input[0]["content"])
        if read < wanted:
            item = function_call("read_page", {"number": read}, call_id=f"call_{read}")
        else:
            item = assistant_message(str(read))
        return ModelResponse([item], Usage(requests=1, input_tokens=10, output_tokens=5), None)

    def stream_response(self, *args: Any, **kwargs: Any) -> NoReturn:
        raise TypeError("this model does not stream, since DBOS's integration cannot")


def conversation(engine: EngineName) -> Conversation:
    """Return the function that runs the agent with the integration of an engine."""
    tools = [function_tool(tool_for(engine))]
    agent = Agent(name="reader", instructions=INSTRUCTIONS, model=Reader(), tools=tools)
    run = Runner.run
    if engine == "fusee":
        from fusee.integrations.openai_agents import durable

        agent = durable(agent)
    elif engine == "dbos":
        from dbos_openai_agents import DBOSRunner

        run = DBOSRunner.run

    async def converse(turns: int) -> str:
        return (await run(agent, str(turns), max_turns=turns + 1)).final_output

    return converse
