"""Reads the resources and prompts of an MCP server in steps, when workflow code asks for them."""

from functools import wraps
from typing import Any, get_type_hints

from pydantic_ai import BinaryContent

import fusee
from fusee.integrations.pydantic_ai.inputs import to_data
from fusee.integrations.pydantic_ai.order import wait_in_order
from fusee.integrations.pydantic_ai.values import CODEC
from fusee.integrations.pydantic_ai.workflow import predates_patch

_READS = (
    "list_resources",
    "list_resource_templates",
    "read_resource",
    "list_prompts",
    "get_prompt",
)


def recorded_reads(base: Any, mcp_toolset: Any) -> dict[str, Any]:
    """Return the methods that replace the reads of `base`, which is or extends `MCPToolset`.

    An override keeps its place, because its result may have another type.
    """
    own = [name for name in _READS if getattr(base, name) is getattr(mcp_toolset, name)]
    return {name: _recorded(getattr(base, name)) for name in own}


def _recorded(method: Any) -> Any:
    result_type = get_type_hints(method)["return"]
    CODEC.prepare(result_type)

    @wraps(method)
    async def read(toolset: Any, *args: Any, **kwargs: Any) -> Any:
        ctx = fusee.current_context()
        if ctx is None or predates_patch():
            return await method(toolset, *args, **kwargs)

        # The input only shows the request in the journal: a read has no effect to repeat exactly.
        async def read_from_server(input: list[Any]) -> Any:
            return CODEC.dump(result_type, await method(toolset, *args, **kwargs))

        await wait_in_order()
        name = f"mcp.{toolset.id}.{method.__name__}"
        data = await ctx.step(name, read_from_server, to_data([args, kwargs]))
        return _with_images(CODEC.load(result_type, data))

    return read


def _with_images(value: Any) -> Any:
    """Make each image in a resource or a prompt a `BinaryImage` again, which JSON does not keep."""
    if value.__class__ is list:
        return [_with_images(item) for item in value]
    if isinstance(value, BinaryContent):
        return BinaryContent.narrow_type(value)
    for name in ("messages", "content"):
        if hasattr(value, name):
            setattr(value, name, _with_images(getattr(value, name)))
    return value
