"""The conversation with Pydantic AI."""

from __future__ import annotations

from pydantic_ai import Agent, RequestUsage, UsageLimits
from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import AgentInfo, FunctionModel

from bench.agent_loops import INSTRUCTIONS, Conversation, EngineName, tool_for


async def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
    """Call the tool until the prompt's number is reached."""
    read, wanted = len(messages) // 2, int(messages[0].parts[-1].content)
    call = ToolCallPart("read_page", {"number": read}, tool_call_id=f"call_{read}")
    # Without a usage, the test model would estimate it from the whole history.
    usage = RequestUsage(input_tokens=10, output_tokens=5)
    return ModelResponse([call if read < wanted else TextPart(str(read))], usage=usage)


def conversation(engine: EngineName) -> Conversation:
    """Return the function that runs the agent with the integration of an engine."""
    capabilities = []
    if engine == "fusee":
        from fusee.integrations.pydantic_ai import FuseeDurability

        capabilities = [FuseeDurability()]
    elif engine == "dbos":
        from pydantic_ai.durable_exec.dbos import DBOSDurability

        capabilities = [DBOSDurability()]
    agent = Agent(
        FunctionModel(answer),
        name="reader",
        instructions=INSTRUCTIONS,
        tools=[tool_for(engine)],
        capabilities=capabilities,
    )

    async def converse(turns: int) -> str:
        return (await agent.run(str(turns), usage_limits=UsageLimits(request_limit=None))).output

    return converse
