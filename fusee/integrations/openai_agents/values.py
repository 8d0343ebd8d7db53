"""Converts the values of tools to JSON with pydantic, the SDK's serializer.

An existing tool may return anything, and has had its effect by then. So a value that JSON cannot
hold is never refused: the journal gets the text that the model would get.
"""

# pyright: reportPrivateUsage=false

import json
import zlib
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from typing import Any

from agents import Agent, FunctionTool, ItemHelpers
from openai.types.responses import ResponseFunctionToolCall
from pydantic import TypeAdapter
from pydantic_core import to_jsonable_python

import fusee
from fusee.integrations.openai_agents.notes import Notes
from fusee.integrations.openai_agents.objects import Copies, identical, parts
from fusee.integrations.openai_agents.scope import CURRENT, current_scope
from fusee.integrations.openai_agents.tagged import decode, encode

_ADAPTERS_MAX = 1024
_ATTACHED_BYTES_MAX = 128 * 1024
"""Well below the size at which the journal drops an attribute of an error."""
_TAGGED_BYTES_MAX = 2 * 1024 * 1024
"""Tags must not push a result over the limit of a payload, which its text may meet."""
_DIRECT_CALL = ResponseFunctionToolCall(type="function_call", call_id="", name="", arguments="")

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


def attach(error: BaseException, name: str, data: Any) -> bool:
    """Let the error of a step carry JSON data. Returns false if that is too large."""
    vars(error).pop(name, None)  # An application may raise one object twice.
    packed = zlib.compress(json.dumps(data).encode())
    fits = len(packed) <= _ATTACHED_BYTES_MAX
    if data and fits:
        vars(error)[name] = packed
    return fits


def attached(error: BaseException | None, name: str) -> Any:
    """Return the data that an error carries, or None."""
    data = getattr(error, name, None)
    return json.loads(zlib.decompress(data)) if isinstance(data, bytes) else None


def too_large(
    what: str, error: fusee.PayloadTooLarge, opening: str = "", advice: str = ""
) -> fusee.PayloadTooLarge:
    """Return an error that names a request or a tool, and not the function of its step."""
    # Workflow code can record this text, so the page keeps its old path.
    return fusee.PayloadTooLarge(
        f"{opening}{what} has {error.size:,} bytes, over the limit of {error.limit:,}; {advice}"
        'keep images and files outside the journal and pass references, as "Images and files" in '
        "docs/openai-agents.md shows",
        error.size,
        error.limit,
        what,
    )


class Outputs:
    """Converts the outputs of one tool to records and back.

    Attributes:
        adapter: The adapter of the tool's return annotation.
    """

    def __init__(self, tool: FunctionTool) -> None:
        self.adapter = ANY
        self._schema, self._declared = tool.output_json_schema, tool._output_type_adapter
        if self._declared is not None:
            vars(tool)["_output_type_adapter"] = _DeclaredAdapter(self._declared)

    def dump(self, output: Any, context: object, agent: Agent[Any]) -> dict[str, Any]:
        """Return the record of an output, which may become the final output of `agent`."""
        if type(output) is str:
            return {"output": output}
        sent = self._sent(output, context)
        for record in self._candidates(output, agent):
            with suppress(ValueError):
                copy = self.load(record, agent)
                if str(copy) == str(output) and self._sent(copy, context) == sent:
                    return record
        if sent is None:
            return {"output": to_jsonable_python(output, by_alias=True, serialize_unknown=True)}
        if self._schema is not None:
            return {"output": json.loads(sent), "is_serialized": True}
        if isinstance(sent, str):
            return {"output": sent}
        # These are texts, images or files, and the SDK takes the dict of one for the object itself.
        return {"output": to_jsonable_python(output, exclude_none=True)}

    def _candidates(self, output: Any, agent: Agent[Any]) -> Iterator[dict[str, Any]]:
        """Yield the records that may give an output back with its class."""
        predates_patch = current_scope().order.predates_patch
        adapters = {"value": self.adapter}
        if agent.tool_use_behavior != "run_llm_again":
            adapters["final"] = _final_adapter(agent)
        for key, adapter in adapters.items():
            with suppress(ValueError):
                record = {key: dump(adapter, output)}
                if not predates_patch and not identical(output, copy := load(adapter, record[key])):
                    record["note"] = Notes({}, Copies()).write("", output, copy)
                yield record
        with suppress(ValueError, RecursionError):
            # In another process, the model would see the members of a set in another order.
            if not predates_patch and not _has_set(output):
                text = ANY.dump_json(encode(output, {}))
                if len(text) <= _TAGGED_BYTES_MAX:
                    yield {"tagged": json.loads(text)}

    def is_exact(self, record: dict[str, Any], output: Any, agent: Agent[Any]) -> bool:
        """Return whether workflow code gets a faithful copy of an output."""
        return identical(
            output, record["output"] if "output" in record else self.load(record, agent)
        )

    def load(self, record: dict[str, Any], agent: Agent[Any]) -> Any:
        """Return the output of a record."""
        if "tagged" in record:
            return decode(record["tagged"], {})
        if "final" in record:
            return _with_note(load(_final_adapter(agent), record["final"]), record)
        if "value" in record:
            return _with_note(load(self.adapter, record["value"]), record)
        if record.get("is_serialized"):
            current_scope().serialized[id(record["output"])] = record["output"]
        return record["output"]

    def _sent(self, output: Any, context: object) -> Any:
        """Return what the SDK would send to the model, or None if it would refuse the output."""
        with suppress(Exception):
            return ItemHelpers.tool_call_output_item(
                getattr(context, "tool_call", None) or _DIRECT_CALL,
                output,
                output_json_schema=self._schema,
                output_type_adapter=self._declared,
            )["output"]
        return None


class _DeclaredAdapter:
    """The adapter of a tool's `output_type`. It leaves alone what a step has serialized.

    With aliases, serializers or excluded fields, a second pass would fail or give another result.
    """

    def __init__(self, adapter: TypeAdapter[Any]) -> None:
        self._adapter = adapter
        self.validate_json = adapter.validate_json

    def validate_python(self, value: Any, **options: Any) -> Any:
        return value if _is_serialized(value) else self._adapter.validate_python(value, **options)

    def dump_python(self, value: Any, **options: Any) -> Any:
        return value if _is_serialized(value) else self._adapter.dump_python(value, **options)


def _with_note(value: Any, record: dict[str, Any]) -> Any:
    return Notes({}, Copies()).read("", record["note"], value) if "note" in record else value


def _has_set(value: Any) -> bool:
    return isinstance(value, set | frozenset) or any(map(_has_set, parts(value).values()))


def _is_serialized(value: Any) -> bool:
    scope = CURRENT.get()
    return scope is not None and id(value) in scope.serialized


def _final_adapter(agent: Agent[Any]) -> TypeAdapter[Any]:
    """Return the adapter of an agent's output type, which may be in an `AgentOutputSchema`."""
    return adapter_for(getattr(agent.output_type, "output_type", agent.output_type))
