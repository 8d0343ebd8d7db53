"""Read the published schemas into the model, and choose the options and reports among them."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, replace
from typing import Any

from protocol.model import (
    Alias,
    Choice,
    Definition,
    ErrorKind,
    Field,
    ListOf,
    MapOf,
    Model,
    Named,
    Record,
    Scalar,
    TupleOf,
    Type,
    Union,
)

Schema = dict[str, Any]


@dataclass(frozen=True)
class _Root:
    """A schema that the model has, perhaps under another name and without some fields."""

    source: str
    name: str = ""
    without: str = ""
    """The fields that are arguments of the call, and no options."""


_MESSAGES = (_Root("HostMessage"), _Root("ProgramMessage"), _Root("SimulationReport"))
_HOST_OPTIONS = (
    _Root(
        "StepCommand", "StepOptions", without="id site name input readable passes_result unchecked"
    ),
    _Root("CompletionCommand", "CompletionOptions", without="id site name"),
    _Root("ChildFields", "ChildOptions"),
    _Root("WorkflowFields", "WorkflowOptions", without="name"),
    _Root("RetryFields", "Retry"),
    _Root("LimitFields", "Limit"),
    _Root("QueueFields", "Queue"),
)
_API_OPTIONS = (
    _Root("RunBody", "StartOptions", without="id input signal update"),
    _Root("ResetBody", "ResetOptions"),
    _Root("RetryBody", "RetryRunOptions", without="start"),  # It concerns transactional steps.
    _Root("ScheduleBody", "ScheduleOptions", without="when workflow input"),
    _Root("CalendarBody", "Calendar"),
    _Root("TriggerBody", "TriggerOptions"),
    _Root("BackfillBody", "BackfillOptions"),
    _Root("QueueBody", "QueueSettings"),
    _Root("LimitBody", "LimitSettings"),
)
_REPORTS = (
    _Root("RunSummary"),
    _Root("RunInfo"),
    _Root("RunTree"),
    _Root("JournalEntry"),
    _Root("ResetResult"),
    _Root("ScheduleListRow", "ScheduleSummary"),
    _Root("ScheduleInfo"),
    _Root("BackfillResult"),
    _Root("QueueInfo"),
    _Root("LimitInfo"),
)
_TERMS = {"Value": Scalar.VALUE, "Duration": Scalar.DURATION, "Time": Scalar.MICROSECONDS}
_ATTRIBUTE = re.compile(r"^    (\w+): (.*(?:\n        .*)*)", re.MULTILINE)


def read_model(host: Schema, api: Schema, errors: Schema) -> Model:
    """Return the model of host.schema.json, openapi.json and errors.json."""
    of_host, of_api = host["$defs"], api["components"]["schemas"]
    return Model(
        protocol=host["x-protocol"],
        features=host["x-features"],
        messages=_Reader(of_host, _MESSAGES).read(),
        options=_Reader(of_host, _HOST_OPTIONS).read() + _Reader(of_api, _API_OPTIONS).read(),
        reports=_Reader(of_api, _REPORTS).read(),
        errors=tuple(ErrorKind(name, **fields) for name, fields in errors.items()),
    )


class _Reader:
    """Reads some definitions of one document, and all that they refer to."""

    def __init__(self, schemas: dict[str, Schema], roots: tuple[_Root, ...]) -> None:
        self._schemas = schemas
        self._roots = list(roots)

    def read(self) -> tuple[Definition, ...]:
        return tuple(self._definition_of(root) for root in self._roots)  # The list grows meanwhile.

    def _definition_of(self, root: _Root) -> Definition:
        name, schema = root.name or root.source, self._schemas[root.source]
        text, _, attributes = schema.get("description", "").partition("\n\nAttributes:\n")
        if "properties" not in schema:
            return Alias(name, text, self._type_of(schema))
        described = {key: " ".join(one.split()) for key, one in _ATTRIBUTE.findall(attributes)}
        present = {*schema["required"], *schema.get("x-always-sent", ())}
        fields = [
            self._field_of(key, member, key not in present)
            for key, member in schema["properties"].items()
            if "const" not in member and key not in root.without.split()
        ]
        fields = [replace(f, description=described.get(f.name, f.description)) for f in fields]
        tag = None if root.without else schema["properties"].get("type", {}).get("const")
        return Record(name, text, tuple(fields), tag)

    def _field_of(self, name: str, schema: Schema, is_optional: bool) -> Field:
        default = json.dumps(schema["default"]) if is_optional and "default" in schema else None
        members = self._members_of(schema)
        if default == "null":
            members = [one for one in members if one is not Scalar.NULL]
        # What a duration's own schema says of its form is not true in every language.
        inner = () if Scalar.DURATION in members else schema.get("anyOf", ())
        texts = (one.get("description") for one in (schema, *inner))
        return Field(name, _one_of(members), is_optional, next(filter(None, texts), ""), default)

    def _type_of(self, schema: Schema) -> Type:
        return _one_of(self._members_of(schema))

    def _members_of(self, schema: Schema) -> list[Type]:
        choices: list[Schema] = schema.get("anyOf") or schema.get("oneOf") or []
        if not choices:
            return [self._single_type_of(schema)]
        members = [member for one in choices for member in self._members_of(one)]
        # OpenAPI has no name for a duration, but no other field has these two types.
        return [Scalar.DURATION] if set(members) == {Scalar.STRING, Scalar.NUMBER} else members

    def _single_type_of(self, schema: Schema) -> Type:
        match schema:
            case {"$ref": str(reference)}:
                return self._named(reference.rpartition("/")[2])
            case {"enum": texts}:
                return Choice(tuple(texts))
            case {"prefixItems": items}:
                return TupleOf(tuple(map(self._type_of, items)))
            case {"type": "array"}:
                return ListOf(self._type_of(schema.get("items", {})))
            case {"type": "object", "additionalProperties": True}:
                return MapOf(Scalar.VALUE)
            case {"type": "object"}:
                return MapOf(self._type_of(schema["additionalProperties"]))
            case {"format": "date-time"}:
                return Scalar.TIMESTAMP
            case {"type": str(kind)}:
                return Scalar[kind.upper()]
            case _:
                return Scalar.VALUE

    def _named(self, source: str) -> Type:
        if source in _TERMS:
            return _TERMS[source]
        root = next((one for one in self._roots if one.source == source), None)
        if root is None:
            self._roots.append(root := _Root(source))
        return Named(root.name or source)


def _one_of(members: list[Type]) -> Type:
    return members[0] if len(members) == 1 else Union(tuple(members))
