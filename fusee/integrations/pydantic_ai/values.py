"""Pydantic AI's values as JSON, written by its own serializers."""

# pyright: reportPrivateUsage=false

import dataclasses
from contextlib import suppress
from functools import lru_cache, partial, reduce
from operator import getitem
from typing import Any, Literal, Required, TypedDict

from pydantic import TypeAdapter, ValidationError
from pydantic_ai import DeferredToolRequests, DeferredToolResults, RunUsage, ToolReturn
from pydantic_ai._event_registry import event_registry_version
from pydantic_ai.durable_exec import CallToolResult
from pydantic_ai.messages import (
    ModelMessage,
    ModelMessagesTypeAdapter,
    ModelRequest,
    ModelResponse,
    ToolReturnPart,
)
from pydantic_ai.models import ModelRequestParameters

import fusee
from fusee.integrations.pydantic_ai.aliases import ALIASES_KEY, Places, split_aliases

Messages = list[ModelMessage]
_UNUSED: tuple[object, ...] = (0, None, {})
_EMPTY_TUPLE = "fusee_empty_tuple"
"""A key beside a tool's result. The model gets "[]" for an empty tuple, and no text for a list."""


@lru_cache(maxsize=1024)
def _adapter(annotation: Any, registry_version: int) -> TypeAdapter[Any]:
    """Return an adapter. One that is older than an event class would not know that class."""
    return ModelMessagesTypeAdapter if annotation == Messages else TypeAdapter(annotation)


@lru_cache(maxsize=1)
def _result_adapter(registry_version: int) -> TypeAdapter[Any]:
    return TypeAdapter(CallToolResult, config={"ser_json_bytes": "base64"})


def _tool_results_in(tp: Any, value: Any) -> list[tuple[Any, ...]]:
    """Return where the JSON of a value has results of tools that are not plain text."""
    if tp is Messages:
        return [
            (index, "parts", number, "content")
            for index, message in enumerate(value)
            for number, part in enumerate(message.parts)
            if isinstance(part, ToolReturnPart) and not isinstance(part.content, str)
        ]
    if tp is CallToolResult and not isinstance(getattr(value, "result", ""), str):
        return [("result", "return_value") if isinstance(value.result, ToolReturn) else ("result",)]
    return []


def _child(value: Any, key: int | str) -> Any:
    return value[key] if isinstance(key, int) else getattr(value, key)


class JsonCodec:
    """Converts a value to plain JSON data and back. Implements `DurabilityCodec`."""

    def dump(self, tp: Any, value: Any) -> Any:
        """Return the JSON data of a value of the type `tp`."""
        version, paths = event_registry_version(), _tool_results_in(tp, value)
        adapter = _adapter(tp, version)
        if not paths:
            return adapter.dump_python(value, mode="json")
        # The model sees a tool's result with the aliases of its fields, and with bytes as base64.
        for_model = _result_adapter(version) if tp is CallToolResult else adapter
        shown = for_model.dump_python(value, mode="json", by_alias=True)
        data = adapter.dump_python(value, mode="json", warnings=False)
        for *parents, name in paths:
            owner, content = reduce(getitem, parents, data), reduce(getitem, parents, shown)[name]
            places: Places = {}
            is_result = tp is CallToolResult
            owner[name] = split_aliases(owner[name], content, places) if is_result else content
            if places:
                data[ALIASES_KEY] = [[dict(k), [*map(list, v)]] for k, v in places.items()]
            if content == [] and not isinstance(reduce(_child, (*parents, name), value), list):
                owner[_EMPTY_TUPLE] = True
        if tp is CallToolResult and isinstance(value.result, float) and data["result"] is None:
            data["result"] = "null"  # The model's text for NaN or infinity. That for None is empty.
        return data

    def load(self, tp: Any, payload: Any) -> Any:
        """Return the value of the type `tp` that JSON data stands for."""
        value = _adapter(tp, event_registry_version()).validate_python(payload)
        for *parents, name in _tool_results_in(tp, value):
            if _EMPTY_TUPLE in reduce(getitem, parents, payload):
                setattr(reduce(_child, parents, value), name, ())
        return value

    def prepare(self, tp: Any) -> None:
        """Build the schema of a type now, because in workflow code that would block the loop."""
        with suppress(ValidationError):
            self.load(tp, None)


CODEC = JsonCodec()


def _trim(value: object, fields: dict[str, Any]) -> None:
    """Remove the fields that are None by default, and sort the sets: their order varies."""
    for name, item in list(fields.items()):
        if item is None and getattr(type(value), name, ...) is None:
            del fields[name]
        elif item and isinstance(getattr(value, name, None), (set, frozenset)):
            fields[name] = sorted(item)


def dump_parameters(parameters: ModelRequestParameters) -> dict[str, Any]:
    """Return the JSON data of a request's tools and output, which is the same on every replay."""
    data: dict[str, Any] = CODEC.dump(ModelRequestParameters, parameters)
    _trim(parameters, data)
    tools = [*parameters.function_tools, *parameters.output_tools]
    for tool, fields in zip(tools, data["function_tools"] + data["output_tools"], strict=True):
        _trim(tool, fields)
        if (tool.capability_id or "").startswith("<"):  # Each run draws such an ID at random.
            del fields["capability_id"]
    return data


def dump_message(message: ModelMessage) -> dict[str, Any]:
    """Return the JSON data of a message, without its unused fields."""
    data: dict[str, Any] = CODEC.dump(Messages, [message])[0]
    for value, fields in [(message, data), *zip(message.parts, data["parts"], strict=True)]:
        _trim(value, fields)
    if "usage" in data:
        data["usage"] = {
            name: count for name, count in data["usage"].items() if count not in _UNUSED
        }
    return data


def _load_message(data: Any) -> Any:
    return CODEC.load(Messages, [data])[0]


def register_types() -> None:
    """Let workflows, signals and completions take the values that outlive a run of an agent."""
    classes: tuple[type[ModelMessage], ...] = (ModelRequest, ModelResponse)
    for message in classes:
        stored = _stored_form(message, CODEC.dump(Messages, [message([])])[0])
        fusee.register_type(message, encode=dump_message, decode=_load_message, stored_as=stored)
    for cls in (DeferredToolRequests, DeferredToolResults, RunUsage):
        fusee.register_type(
            cls,
            encode=partial(CODEC.dump, cls),
            decode=partial(CODEC.load, cls),
            stored_as=_stored_form(cls, CODEC.dump(cls, cls())),
        )


def _stored_form(cls: Any, example: dict[str, Any]) -> Any:
    """Return a `TypedDict` of a class's fields. The `kind` of a message tells it apart."""
    fields: dict[str, Any] = dict.fromkeys(
        [*example, *(f.name for f in dataclasses.fields(cls))], Any
    )
    if "kind" in example:
        fields["kind"] = Required[Literal[example["kind"]]]
    make: Any = TypedDict
    return make(cls.__name__, fields, total=False)
