"""Finds the toolset that defines a tool, behind the wrappers that rename tools."""

from typing import Any

from pydantic_ai import Tool
from pydantic_ai.toolsets import FunctionToolset


def toolsets_behind(tool: Any, toolset_id: str | None) -> list[Any]:
    """Return the toolsets with an ID inside a tool's own, which may be a wrapper."""
    inner: list[Any] = []
    tool.toolset.apply(inner.append)
    return [one for one in inner if one.id == toolset_id]


def function_tool(operation_id: Any, params: Any) -> Tool[Any] | None:
    """Return the tool of a call, if it is a function of a static toolset."""
    tool: Any = getattr(params, "tool", None)
    toolsets: list[Any] = [getattr(tool, "toolset", None)]
    if tool is not None and getattr(operation_id, "toolset_kind", "") == "function":
        toolsets += toolsets_behind(tool, operation_id.toolset_id)
    for toolset in toolsets:
        if FunctionToolset in toolset.__class__.__mro__:
            name = getattr(tool, "original_name", None) or params.name
            found: Tool[Any] | None = toolset.tools.get(name)
            return found
    return None
