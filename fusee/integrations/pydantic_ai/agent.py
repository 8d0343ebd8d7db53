"""What a durable agent does differently in workflow code, where a capability has no hook for it."""

import asyncio
import sys
from abc import ABCMeta
from contextvars import ContextVar
from functools import cache, wraps
from typing import Any

from pydantic_ai import Agent
from pydantic_ai.providers import Provider

import fusee
from fusee.integrations.pydantic_ai.limiters import OF_RUNS, OF_TOOLS, limiter_property
from fusee.integrations.pydantic_ai.mcp_reads import recorded_reads
from fusee.integrations.pydantic_ai.models import layers_of
from fusee.integrations.pydantic_ai.workflow import ENTER_PATCH, predates_patch

OUTPUT_TYPE: ContextVar[Any] = ContextVar("fusee_agent_output_type", default=None)
"""The `output_type` that workflow code has passed to the current run, if any."""


def adapt_agent(agent: object) -> None:
    """Give an agent a subclass of its class, which differs only in workflow code."""
    cls: Any = type(agent)
    if isinstance(agent, Agent) and not isinstance(getattr(cls, OF_RUNS, None), property):
        agent.__class__ = _agent_class(cls)


def adapt_providers(model: Any) -> None:
    """Keep workflow code from closing the HTTP clients of a model, which all steps share.

    Pydantic AI enters a fallback or a selected model, and closes its client when the run ends.
    """
    for layer in layers_of(model):
        if isinstance(getattr(layer, "provider", None), Provider):
            cls: Any = layer.provider.__class__
            if cls.__aenter__.__module__ != __name__:
                layer.provider.__class__ = _provider_class(cls)


def adapt_mcp_toolset(toolset: Any) -> None:
    """Let workflow code read the resources and prompts of a toolset, if it is an MCP server."""
    mcp: Any = getattr(sys.modules.get("pydantic_ai.mcp"), "MCPToolset", None)  # It needs an extra.
    if mcp in toolset.__class__.__mro__:
        toolset.__class__ = _mcp_class(toolset.__class__, mcp)


@cache
def _mcp_class(base: Any, mcp: Any) -> Any:
    reads = recorded_reads(base, mcp)
    return _subclass(base, {"__module__": base.__module__, **reads}) if reads else base


class _WithoutSubclassHook:
    __slots__ = ()

    def __init_subclass__(cls) -> None:
        """Do not call the hook of the next base."""


def _subclass(base: Any, members: dict[str, Any]) -> type:
    """Return a subclass without the application's hooks, which may need keywords or register it."""

    # As a base, `_WithoutSubclassHook` would change the layout, which `__class__` must keep.
    def mro(cls: type) -> list[type]:
        inherited = type.mro(cls)[1:]
        return list(dict.fromkeys([cls, _WithoutSubclassHook, *inherited]))

    metaclass: Any = type("Adapted", (base.__class__,), {"mro": mro})
    subclass: type = ABCMeta.__new__(metaclass, base.__name__, (base,), members)
    return subclass


@cache
def _provider_class(base: Any) -> type:
    # In workflow code each yields once, as the provider's lock has in the journals of older runs.
    async def enter(provider: Any) -> Any:
        is_outside = fusee.current_context() is None
        return await (base.__aenter__(provider) if is_outside else asyncio.sleep(0, provider))

    async def leave(provider: Any, *error: object) -> Any:
        is_outside = fusee.current_context() is None
        return await (base.__aexit__(provider, *error) if is_outside else asyncio.sleep(0))

    members = {"__module__": base.__module__, "__aenter__": enter, "__aexit__": leave}
    return _subclass(base, members)


def _leaves_connections_to_steps() -> bool:
    """A session or a client that workflow code opened would belong to that workflow's loop."""
    return fusee.current_context() is not None and not predates_patch(ENTER_PATCH)


@cache
def _agent_class(base: Any) -> type:
    async def enter(agent: Any) -> Any:
        return agent if _leaves_connections_to_steps() else await base.__aenter__(agent)

    async def leave(agent: Any, *error: object) -> Any:
        return None if _leaves_connections_to_steps() else await base.__aexit__(agent, *error)

    @wraps(base.iter)
    def iterate(agent: Any, *args: Any, **kwargs: Any) -> Any:
        if fusee.current_context() is not None:
            OUTPUT_TYPE.set(kwargs.get("output_type"))
        return base.iter(agent, *args, **kwargs)

    members = {
        "__module__": __name__,
        "__aenter__": enter,
        "__aexit__": leave,
        "iter": iterate,
        OF_RUNS: limiter_property(OF_RUNS),
        OF_TOOLS: limiter_property(OF_TOOLS),
    }
    return _subclass(base, members)
