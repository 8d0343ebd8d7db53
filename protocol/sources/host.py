"""The JSON Schema of the host protocol, from the structs in `fusee.host.messages`.

`msgspec.json.schema` cannot write it: it fails on `Raw`, and knows neither the type of an option
that the host checks later, nor the docstring of a field.
"""

from __future__ import annotations

import ast
import inspect
from functools import cache
from itertools import pairwise
from typing import Any

import msgspec
from msgspec import inspect as types

from fusee.host.messages import commands, events, incoming, outgoing, simulation, terms

Schema = dict[str, Any]

_UNIONS: dict[str, tuple[Any, str, str]] = {
    "HostMessage": (outgoing.AnyMessage, "Message", "One line from the host."),
    "ProgramMessage": (incoming.AnyMessage, "Message", "One line from the program."),
    "Event": (events.AnyEvent, "Event", "What the host gives a run's code in a turn."),
    "Command": (commands.AnyCommand, "Command", "Something that the code has done in a turn."),
}
"""By name: the union, what follows the tag in the names of its members, and its description."""
_TERMS: dict[str, tuple[Any, str]] = {
    "Value": (msgspec.Raw, "A value of the application: any JSON."),
    "Duration": (terms.Duration, 'Seconds, or a text such as "10m".'),
    "Time": (terms.Time, "Whole microseconds since 1970."),
    "Effect": (terms.Effect, "What a schema of the program has done with a value."),
}
_REQUIRED = {("Error", "type"), ("Error", "message")}
"""The fields that both sides must send, although the host has a default for them."""
_SCALARS: dict[type, str] = {
    types.NoneType: "null",
    types.BoolType: "boolean",
    types.StrType: "string",
    types.IntType: "integer",
    types.FloatType: "number",
}
_BOUNDS = {
    "ge": "minimum",
    "gt": "exclusiveMinimum",
    "le": "maximum",
    "lt": "exclusiveMaximum",
    "min_length": "minLength",
    "max_length": "maxLength",
}


def host_schema() -> Schema:
    """Return the schema of one line in either direction."""
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "The host protocol of Fusee",
        "description": "docs/contribute/host-protocol.md says when each side sends each message.",
        "x-protocol": terms.PROTOCOL,
        "x-features": list(terms.FEATURES),
        "anyOf": [_reference("HostMessage"), _reference("ProgramMessage")],
        "$defs": _Definitions().schemas,
    }


class _Definitions:
    """The schemas of all named types."""

    def __init__(self) -> None:
        self.schemas: dict[str, Schema] = {}
        self._classes: dict[str, type] = {}
        self._names: dict[type, str] = {}
        self._named: dict[str, list[types.Type]] = {}
        """The members of each union and term that has a name."""
        for name, (annotation, description) in _TERMS.items():
            info = types.type_info(annotation)
            self.schemas[name] = {"description": description, **self._schema_of(info)}
            self._named[name] = _members_of(info)
        for name, (annotation, suffix, _) in _UNIONS.items():
            self._named[name] = _members_of(types.type_info(annotation))
            for one in self._named[name]:
                assert isinstance(one, types.StructType), f"{name} has a member that is no struct"
                self._names[one.cls] = str(one.tag).title().replace("_", "") + suffix
        for name, (_, _, description) in _UNIONS.items():
            self.schemas[name] = {"description": description}
            self.schemas[name]["oneOf"] = [self._unnamed(one) for one in self._named[name]]
        self._unnamed(types.type_info(simulation.SimulationReport))  # It is the body of a reply.

    def _schema_of(self, info: types.Type) -> Schema:
        if isinstance(info, types.Metadata):
            meta: dict[str, Any] = msgspec.structs.asdict(info)
            declared = meta["extra"] and meta["extra"].get("type")  # See `terms.checked_later`.
            schema = self._schema_of(info.type if declared is None else types.type_info(declared))
            return {**schema, **meta["extra_json_schema"]} if meta["extra_json_schema"] else schema
        left = {_identity_of(one): one for one in _members_of(info)}
        choices: list[Schema] = []
        for name, members in self._named.items():
            if (known := set(map(_identity_of, members))) <= left.keys():
                choices.append(_reference(name))
                left = {key: one for key, one in left.items() if key not in known}
        choices += map(self._unnamed, left.values())
        return choices[0] if len(choices) == 1 else {"anyOf": choices}

    def _unnamed(self, info: types.Type) -> Schema:
        match info:
            case types.Metadata():
                return self._schema_of(info)
            case types.AnyType() | types.RawType():
                return {}
            case types.LiteralType():
                return {"enum": list(info.values)}
            case types.ListType() | types.VarTupleType():
                return {"type": "array", "items": self._schema_of(info.item_type)}
            case types.DictType():
                return {"type": "object", "additionalProperties": self._schema_of(info.value_type)}
            case types.StructType():
                return _reference(self._define(info))
            case _ if type(info) in _SCALARS:
                bounds = {word: getattr(info, key, None) for key, word in _BOUNDS.items()}
                given = {word: bound for word, bound in bounds.items() if bound is not None}
                return {"type": _SCALARS[type(info)], **given}
            case _:
                raise TypeError(f"a message has a field of {info}; add that type to {__name__}")

    def _define(self, struct: types.StructType) -> str:
        """Add the schema of a struct unless it exists, and return its name."""
        name = self._names.get(struct.cls, struct.cls.__name__)
        if name in self.schemas:
            if self._classes.get(name) is not struct.cls:
                raise TypeError(f"two types of the protocol would be named {name}; rename one")
            return name
        self._classes[name] = struct.cls
        properties: dict[str, Schema] = {}
        required: list[str] = []
        self.schemas[name] = {
            "description": inspect.getdoc(struct.cls),
            "type": "object",
            "properties": properties,
            "required": required,
            **({"additionalProperties": False} if struct.forbid_unknown_fields else {}),
        }
        if struct.tag_field is not None:
            properties[struct.tag_field] = {"const": struct.tag}
            required.append(struct.tag_field)
        for field in struct.fields:
            properties[field.encode_name] = self._property_of(field, struct.cls)
            key = name, field.name
            if key in _REQUIRED or field.required:
                required.append(field.encode_name)
        return name

    def _property_of(self, field: types.Field, owner: type) -> Schema:
        schema = self._schema_of(field.type)
        for cls in reversed(owner.__mro__):
            if description := _field_docstrings(cls).get(field.name):
                schema["description"] = description
        has_factory = field.default_factory is not msgspec.NODEFAULT
        default = field.default_factory() if has_factory else field.default
        if default is not msgspec.NODEFAULT and not isinstance(default, msgspec.Raw):
            schema["default"] = msgspec.to_builtins(default)
        return schema


def _reference(name: str) -> Schema:
    return {"$ref": f"#/$defs/{name}"}


def _members_of(info: types.Type) -> list[types.Type]:
    return list(info.types) if isinstance(info, types.UnionType) else [info]


def _identity_of(info: types.Type) -> object:
    """Return a key for a type. A struct may contain itself, so `==` cannot compare it."""
    return info.cls if isinstance(info, types.StructType) else repr(info)


@cache
def _field_docstrings(cls: type) -> dict[str, str]:
    """Return the docstring below each field in the source of a class."""
    if not cls.__module__.startswith("fusee."):
        return {}
    (definition,) = ast.parse(inspect.getsource(cls)).body
    assert isinstance(definition, ast.ClassDef), cls
    found: dict[str, str] = {}
    for pair in pairwise(definition.body):
        match pair:
            case ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str() as text)):
                found[name] = " ".join(text.split())
            case _:
                pass
    return found
