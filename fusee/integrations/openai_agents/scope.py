"""What the parts of the integration know about the agent that workflow code is running."""

# pyright: reportPrivateUsage=false

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from agents import Agent, ModelRetrySettings, RunConfig
from agents.exceptions import _HandoffGuardrailConfigError

import fusee
from fusee.integrations.fingerprints import warn_of_difference
from fusee.integrations.openai_agents.order import Batch, Order


# The SDK turns a tool's errors into text for the model. It lets only this base class pass.
class DurabilityError(_HandoffGuardrailConfigError, fusee.CodeError):
    """An agent did something in workflow code that a replay could not repeat.

    It is an `agents.UserError` and a `fusee.CodeError`. The model never gets it as a tool's result.
    """


@dataclass(frozen=True)
class Options:
    """The arguments of `durable`."""

    model: dict[str, Any]
    """The options of a model request, for `ctx.options`."""
    tool: dict[str, Any]
    """Those of a tool that has none of its own."""
    tokens: fusee.Stream[str] | None
    sequential_tools: bool
    strict_context: bool
    long_chats: bool


@dataclass
class Scope:
    """One call of `Runner.run` or `Runner.run_streamed` in workflow code."""

    agent: Agent[Any]
    """The agent whose turn it is."""
    options: Options
    """Its options: its own, or else those of the agent before it."""
    config: RunConfig
    """The configuration as the caller gave it, without steps."""
    order: Order
    path: tuple[int, ...]
    """The numbers of the agent runs around this one, and then its own."""
    batch: Batch
    prompt: int | None
    """The digest of its input in the batch."""
    calls: dict[str, int] = field(default_factory=dict[str, int])
    """The index of each tool call in the model's last answer, by its ID."""
    serialized: dict[int, Any] = field(default_factory=dict[int, Any])
    """The outputs of tools that already have the form in which the model gets them, by `id`."""
    model_timeout: float | None = None
    """The value of `ModelSettings.timeout`, if the step enforces it in place of the SDK."""
    model_retry: ModelRetrySettings | None = None
    """The value of `ModelSettings.retry`, which can make the step retry more errors."""
    listings: dict[int, tuple[str, list[Any]]] = field(default_factory=dict[int, Any])
    """The digest and the tools that each MCP server has listed last, by the server's `id`."""

    async def wait_in_order(self, context: object = None) -> None:
        """Wait until this agent run, or its tool call with that context, may call a step."""
        call_id = getattr(context, "tool_call_id", "")
        await self.order.wait((self.path, self.calls.get(call_id, -1), call_id))


CURRENT: ContextVar[Scope | None] = ContextVar("fusee_openai_agents_scope", default=None)


def current_scope() -> Scope:
    """Return the scope of workflow code that the SDK has called."""
    scope = CURRENT.get()
    if scope is None:
        raise DurabilityError(
            "workflow code used a tool or an MCP server of a durable agent outside Runner.run; "
            "call it in a step, and do not replace the SDK's default runner"
        )
    return scope


def warn_or_refuse(problem: str) -> None:
    """Log a problem once, or raise `DurabilityError` if the agent has `strict_context`."""
    if (scope := CURRENT.get()) is not None and scope.options.strict_context:
        raise DurabilityError(problem)
    warn_of_difference(problem)
