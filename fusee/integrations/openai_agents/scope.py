"""What the parts of the integration know about the agent that workflow code is running."""

# pyright: reportPrivateUsage=false

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from agents import Agent, RunConfig
from agents.exceptions import _HandoffGuardrailConfigError

import fusee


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


@dataclass
class Scope:
    """One call of `Runner.run` or `Runner.run_streamed` in workflow code."""

    agent: Agent[Any]
    """The agent whose turn it is."""
    options: Options
    """Its options: its own, or else those of the agent before it."""
    config: RunConfig
    """The configuration as the caller gave it, without steps."""
    listings: dict[int, tuple[str, list[Any]]] = field(default_factory=dict[int, Any])
    """The digest and the tools that each MCP server has listed last, by the server's `id`."""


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
