"""Durable agents with the OpenAI Agents SDK.

    agent = durable(Agent(name="Assistant", tools=[weather]))

    @fusee.workflow
    async def chat(ctx: fusee.Context, question: str) -> str:
        return (await Runner.run(agent, question)).final_output

The SDK's loop runs as workflow code, and each of its calls to the outside is a step. Importing this
module installs a default runner, which leaves runs outside workflow code to the previous one.
"""

from __future__ import annotations

from fusee.integrations.frameworks import check_version

check_version("openai-agents")

from fusee.integrations.openai_agents.runner import durable  # noqa: E402
from fusee.integrations.openai_agents.scope import DurabilityError  # noqa: E402
from fusee.integrations.openai_agents.tools import workflow_tool  # noqa: E402

__all__ = ["DurabilityError", "durable", "workflow_tool"]
