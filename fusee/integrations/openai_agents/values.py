"""Converts the values of tools to JSON with pydantic, the SDK's serializer.

An existing tool may return anything, and has had its effect by then. So a value that JSON cannot
hold is never refused: the journal gets the text that the model would get.
"""

# pyright: reportPrivateUsage=false

from __future__ import annotations

import json
from contextlib import suppress
from functools import lru_cache
from typing import Any

from agents import Agent, ItemHelpers
from pydantic import TypeAdapter
from pydantic_core import to_jsonable_python

_ADAPTERS_MAX = 1024

ANY: TypeAdapter[Any] = TypeAdapter(Any)


def adapter_for(annotation: Any) -> TypeAdapter[Any]:
    """Return the adapter of a type, or that of plain JSON if pydantic does not know the type."""
    try:
        return _cached_adapter(annotation)
    except TypeError:  # The annotation is not hashable.
        return _cached_adapter.__wrapped__(annotation)


@lru_cache(maxsize=_ADAPTERS_MAX)
def _cached_adapter(annotation: Any) -> TypeAdapter[Any]:
    try:
        return TypeAdapter(annotation)
    except Exception:
        return ANY


def dump(adapter: TypeAdapter[Any], value: Any) -> Any:
    """Return a value as JSON data. Raises `ValueError` unless `load` gives an equal value back."""
    try:
        text = adapter.dump_json(value, by_alias=True, round_trip=True, warnings="error")
        copy = adapter.validate_json(text)
        if type(copy) is type(value) and copy == value:
            return json.loads(text)
    except Exception as error:
        raise ValueError(f"a {type(value).__name__} cannot be stored") from error
    raise ValueError(f"a {type(value).__name__} would not be read back unchanged")


def load(adapter: TypeAdapter[Any], data: Any) -> Any:
    """Return the value that `dump` has converted."""
    return adapter.validate_json(json.dumps(data))


def dump_output(
    adapter: TypeAdapter[Any], output: Any, agent: Agent[Any], *, as_json: bool
) -> dict[str, Any]:
    """Return the record of a tool's output.

    Args:
        adapter: The adapter of the tool's return annotation.
        output: What the tool returned.
        agent: The agent that called the tool. The output may become its final output.
        as_json: Whether the SDK sends the output to the model as JSON, and not as its `str`.
    """
    if type(output) is str:
        return {"output": output}
    adapters = {"value": adapter}
    if agent.tool_use_behavior != "run_llm_again":
        adapters["final"] = _final_adapter(agent)
    for key, candidate in adapters.items():
        with suppress(ValueError):
            data = dump(candidate, output)
            if str(load(candidate, data)) == str(output):
                return {key: data}
    if as_json:
        return {"output": to_jsonable_python(output, by_alias=True, serialize_unknown=True)}
    if isinstance(sent := ItemHelpers._convert_tool_output(output), str):
        return {"output": sent}
    # These are texts, images or files, and the SDK takes the dict of one for the object itself.
    return {"output": to_jsonable_python(output, exclude_none=True)}


def load_output(adapter: TypeAdapter[Any], record: dict[str, Any], agent: Agent[Any]) -> Any:
    """Return the output of a tool from its record."""
    if "final" in record:
        return load(_final_adapter(agent), record["final"])
    return load(adapter, record["value"]) if "value" in record else record["output"]


def _final_adapter(agent: Agent[Any]) -> TypeAdapter[Any]:
    """Return the adapter of an agent's output type, which may be in an `AgentOutputSchema`."""
    return adapter_for(getattr(agent.output_type, "output_type", agent.output_type))
