"""The input of an operation, as a step records it and as each attempt gets it.

An attempt gets a copy of the workflow's own objects as long as their JSON equals the record. That
spares it a second validation, which is slow and may not be idempotent. After a restart the JSON can
differ, for example with a changed prompt. The attempt then reads the record, so one idempotency key
has one input. If the record is only a request's digest, the attempt gets the workflow's objects.
"""

import copy
import dataclasses
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any, cast, get_type_hints

from pydantic_ai.durable_exec import WorkspaceCall
from pydantic_ai.messages import AgentStreamEvent, ModelResponse
from pydantic_ai.models import ModelRequestParameters
from pydantic_core import from_json, to_jsonable_python

from fusee.integrations.pydantic_ai.aliases import with_aliases
from fusee.integrations.pydantic_ai.history import History
from fusee.integrations.pydantic_ai.restore import Restorer
from fusee.integrations.pydantic_ai.values import CODEC, Messages, dump_parameters

FIELD_TYPES: dict[str, Any] = {
    "messages": Messages,
    "model_request_parameters": ModelRequestParameters,
    "instructions": str | None,
    "response": ModelResponse,
    "event": AgentStreamEvent,
    "arguments": dict[str, Any],
    "call": WorkspaceCall,
}
"""The fields of the operations' parameters that are recorded whole, and their types."""
_FIELDS = (*FIELD_TYPES, "model_settings", "tool_args")

_NEWEST_MESSAGES = 2
"""The messages before these are recorded as JSON texts, which each step can pass without a copy."""

_UNRECORDED_SETTINGS = ("extra_headers", "timeout")
"""Headers may hold credentials, and a timeout may be an object of the HTTP client."""

_STAMPS = ("run_id", "conversation_id", "timestamp")
"""These follow from a run's position in the workflow. The first request is recorded without them,
so that the engine recognises a prompt that a replay passes at another position."""

to_data = partial(
    to_jsonable_python, bytes_mode="base64", inf_nan_mode="strings", serialize_unknown=True
)


def _unstamped(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if name not in _STAMPS}


class Input:
    """The input of one call of an operation. `data` is its JSON data, for the journal."""

    def __init__(self, params: Any, history: History, *, is_unstamped: bool) -> None:
        args: dict[str, Any] = getattr(params, "tool_args", {})
        # An `Iterable` argument could be read only once.
        if lists := {k: list(cast("Any", v)) for k, v in args.items() if isinstance(v, Iterator)}:
            params = dataclasses.replace(params, tool_args=args | lists)
        self.params = params
        fields: dict[str, Any] = {
            **vars(getattr(params, "request_context", params)),
            **vars(params),
        }
        self._fields = fields
        self._messages = (
            history.watch(with_aliases(fields["messages"])) if "messages" in fields else []
        )
        self.data: dict[str, Any] = {}
        for name in _FIELDS:
            if name in fields:
                self.data[name] = self._dump(name, fields[name])
        self._is_unstamped = is_unstamped and bool(self._messages)
        if self._is_unstamped:
            newest = self.data["messages"]["newest"]
            newest[-1] = _unstamped(newest[-1]) | {"parts": [*map(_unstamped, newest[-1]["parts"])]}

    def _dump(self, name: str, value: Any) -> Any:
        if name == "messages":
            return {
                "earlier": [message.text for message in self._messages[:-_NEWEST_MESSAGES]],
                "newest": [message.data for message in self._messages[-_NEWEST_MESSAGES:]],
            }
        if name == "model_request_parameters":
            return dump_parameters(value)
        if name == "model_settings":
            settings: dict[str, Any] = value or {}
            return to_data({k: v for k, v in settings.items() if k not in _UNRECORDED_SETTINGS})
        return to_data(value) if name == "tool_args" else CODEC.dump(FIELD_TYPES[name], value)

    def for_attempt(self, recorded: dict[str, Any], function: object) -> tuple[Any, list[str]]:
        """Return the parameters of one attempt, and the arguments that differ from the record.

        `function` is that of a function tool. Other tools take JSON data.
        """
        missed: list[str] = []
        changes: dict[str, Any] = {}
        for name, given in self.data.items():
            value, first = self._fields[name], recorded.get(name, given)
            if name == "tool_args":
                value = copy.deepcopy(value)
                if given != first and function is not None:
                    missed = restore_arguments(value, first, function)
                elif given != first:
                    same = {k: value[k] for k, v in given.items() if first.get(k, ...) == v}
                    value = copy.deepcopy(first) | same
            elif name == "model_settings":
                settings: dict[str, Any] = value or {}
                kept = {k: v for k, v in settings.items() if k in _UNRECORDED_SETTINGS}
                value = copy.copy(value) if given == first else first | kept
            elif given != first:
                if name == "messages":
                    first = [*map(from_json, first["earlier"]), *first["newest"]]
                    if self._is_unstamped:
                        now = self._messages[-1].data
                        first[-1] = first[-1] | {k: now[k] for k in _STAMPS if k in now}
                value = CODEC.load(FIELD_TYPES[name], first)
            elif name == "messages":
                value = [message.twin().message for message in self._messages]
            elif name != "model_request_parameters":  # A model makes its own copy of these.
                value = copy.deepcopy(value)
            changes[name] = value
        if (request := getattr(self.params, "request_context", None)) is not None:
            instructions = changes.pop("instructions")
            request = dataclasses.replace(request, **changes)
            changes = {"request_context": request, "instructions": instructions}
        return dataclasses.replace(self.params, **changes), missed


def restore_arguments(args: dict[str, Any], recorded: dict[str, Any], function: Any) -> list[str]:
    """Give validated arguments their recorded values. Return the paths of those that lack them."""
    hints: dict[str, Any] = {}
    with suppress(NameError, TypeError):
        hints = get_type_hints(function)
    restorer = Restorer(to_data, has_same_order=True)
    for name, value in args.items():
        if name in recorded:
            args[name] = restorer.restore(value, recorded[name], name, hints.get(name, Any))
    return restorer.missed + [name for name in recorded if name not in args]
