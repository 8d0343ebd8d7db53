"""Durable agents with the OpenAI Agents SDK.

    agent = durable(Agent(name="Assistant", tools=[weather]))

    @fusee.workflow
    async def chat(ctx: fusee.Context, question: str) -> str:
        return (await Runner.run(agent, question)).final_output

The SDK's loop runs as workflow code, and each of its calls to the outside is a step. Importing this
module installs a default runner, which leaves runs outside workflow code to the previous one.
"""

from fusee.integrations.frameworks import check_private_names, check_version

check_version("openai-agents")
check_private_names(
    "openai-agents",
    "agents:FunctionTool._agent_instance",
    "agents:FunctionTool._output_type_adapter",
    "agents:Handoff._agent_ref",
    "agents:Model._get_request_settings",
    "agents:OpenAIResponsesModel._supports_default_prompt_cache_key",
    "agents:RunState._current_agent",
    "agents.exceptions:_HandoffGuardrailConfigError",
    "agents.mcp:MCPServerManager._run_connect",
    "agents.mcp:MCPServerStdio._apply_dynamic_tool_filter",
    "agents.mcp.util:_MCPPolicyInvoker._invoke",
    "agents.models._openai_retry:get_openai_retry_advice",
    "agents.run_internal.model_retry:apply_retry_attempt_usage",
    "agents.run_internal.tool_execution:_invoke_function_tool_with_metadata",
    "agents.tool:_FailureHandlingFunctionToolInvoker._invoke_tool_impl",
    "agents.tool_context:ToolContext._custom_data",
    "agents.tool_context:ToolContext._function_tool_arguments",
    "agents.tracing.provider:DefaultTraceProvider._multi_processor",
    "agents.usage:_RAW_USAGE_ATTRIBUTE",
    "agents.usage:_REQUEST_WITHOUT_USAGE_ATTR",
    "agents.usage:_attach_normalized_usage",
    "agents.usage:_response_usage_to_usage",
)

from fusee.integrations.openai_agents.runner import durable  # noqa: E402
from fusee.integrations.openai_agents.scope import DurabilityError  # noqa: E402
from fusee.integrations.openai_agents.tools import workflow_tool  # noqa: E402

__all__ = ["DurabilityError", "durable", "workflow_tool"]
