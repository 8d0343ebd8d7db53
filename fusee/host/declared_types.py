"""Turn the program's JSON Schemas into the types that the OpenAPI document and the UI show.

They check nothing, so a schema that cannot be shown is left out, and does not stop the engine.
"""

from collections.abc import Iterable
from typing import Any, cast

import msgspec

from fusee.api.code_types import CallTypes, CodeTypes
from fusee.base.limits import WEB_NESTING_MAX
from fusee.base.logging import logger
from fusee.base.names import check_name
from fusee.values.codec.parsed_json import is_too_deep
from fusee.values.codec.schema_definitions import DEFINITIONS, Schema
lazy from fusee.host.messages.schemas import CallSchemas
lazy from fusee.sdk.registry import Registry

LOGGER = logger("fusee")
_TABLES = {"signal": "signals", "query": "queries", "update": "updates"}


class _Shape(msgspec.Struct, rename="camel"):
    """The keywords that Fusee reads, with the types that it expects."""

    title: str = ""
    ref: str = msgspec.field(default="", name="$ref")
    enum: list[Any] = []
    required: list[str] = []
    properties: dict[str, _Shape | bool] = {}
    pattern_properties: dict[str, _Shape | bool] = {}
    additional_properties: _Shape | bool = True
    property_names: _Shape | bool = True
    content_schema: _Shape | bool = True
    items: _Shape | bool = True
    prefix_items: list[_Shape | bool] = []
    any_of: list[_Shape] = []
    one_of: list[_Shape] = []
    all_of: list[_Shape] = []


def declared_types(declared: Iterable[CallSchemas], registry: Registry) -> list[CodeTypes]:
    """Return the types of each message, and of the newest version of each workflow."""
    found: list[CodeTypes] = []
    for one in declared:
        try:
            if one.kind != "workflow" or _is_newest(one, registry):
                found.append(_types_of(one))
        except (ValueError, OverflowError) as error:
            text = "the schemas of the %s %.80r are left out of the OpenAPI document: %s"
            LOGGER.diagnose("unusable-schema", text, one.kind, one.name, error)
    return found


def _is_newest(one: CallSchemas, registry: Registry) -> bool:
    if (one.name, one.version) not in registry.code:
        raise ValueError(f"`workflows` does not have its version {one.version!r:.80}")
    return registry.newest(one.name).version == one.version


def _types_of(one: CallSchemas) -> CodeTypes:
    name, definitions = check_name(one.name, what="name"), dict[str, "Schema"]()
    given = _without_definitions(one.input, f"{name}_input", definitions)
    result = _without_definitions(one.result, f"{name}_result", definitions)
    if one.kind != "workflow":
        tables: dict[str, Any] = {_TABLES[one.kind]: {name: CallTypes(given, result)}}
        return CodeTypes(**tables, definitions=definitions)
    arguments: Schema = {
        "type": "object",
        "properties": {"input": given},
        "required": [] if one.optional or not given else ["input"],
        "additionalProperties": False,
    }
    call = CallTypes(arguments, result, one.version, one.description)
    return CodeTypes({name: call}, definitions=definitions)


def _without_definitions(schema: Schema, title: str, definitions: dict[str, Schema]) -> Schema:
    """Move a schema's definitions, and return the rest. Raises `ValueError` or `OverflowError`."""
    if is_too_deep(schema):
        raise ValueError(f"one is nested more than {WEB_NESTING_MAX} levels deep")
    msgspec.msgpack.encode(schema)  # The engine sends it in this form, which has no huge integers.
    own = msgspec.convert(schema.get("$defs", {}), dict[str, dict[str, Any]])
    root = {key: one for key, one in schema.items() if key not in ("$defs", "$schema", "$id")}
    parts = {"#": (title, root)} | {DEFINITIONS + name: (name, one) for name, one in own.items()}
    keys = {reference: str(len(definitions) + at) for at, reference in enumerate(parts)}
    for reference, (name, part) in parts.items():
        msgspec.convert(part, _Shape)
        definitions[keys[reference]] = {"title": name, **_renamed(part, keys)}
    return cast("Schema", _renamed(root, keys))


def _renamed(node: object, keys: dict[str, str]) -> Any:
    """Return a copy that refers to the definitions by their new keys."""
    if isinstance(node, list):
        return [_renamed(one, keys) for one in cast("list[object]", node)]
    if not isinstance(node, dict):
        return node
    members = {key: _renamed(one, keys) for key, one in cast("Schema", node).items()}
    if isinstance(reference := members.get("$ref"), str):
        if reference not in keys:
            raise ValueError(f"{reference!r:.80} is neither the schema nor one of its `$defs`")
        members["$ref"] = DEFINITIONS + keys[reference]
    return members
