"""Find the text "NaN" where a type would read it as a float.

The search follows the type's JSON Schema, so it runs none of the user's validators.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, cast

from fusee.api.plain_values import without_tags
from fusee.values.codec.exact import parse_with_digits
from fusee.values.codec.json_schema import SchemaBuilder
from fusee.values.codec.schema_definitions import DEFINITIONS, Schema
lazy from fusee.values.codec.plan import Plan

_ANY: Schema = {}


def find_nan_text(plans: Iterable[Plan], payload: bytes) -> str:
    """Return a place such as `$.items[0]` where the plans take "NaN" only as a float, or ""."""
    builder = SchemaBuilder()
    roots = [builder.input_schema(plan) for plan in plans]
    definitions = builder.definitions
    pending = [("$", parse_with_digits(without_tags(payload)), roots)]
    while pending:
        place, value, schemas = pending.pop()
        choices = [one for schema in schemas for one in _choices(schema, definitions)]
        if _ANY in choices:
            continue
        if value == "NaN":
            if any("number" in _types(one) for one in choices) and not any(map(_is_text, choices)):
                return place
        elif type(value) is dict:
            members = cast("dict[str, Any]", value)
            choices = [one for one in choices if _has_tags_of(one, members)]
            for key, member in members.items():
                pending.append((f"{place}.{key}", member, _of_member(choices, key)))
        elif type(value) is list:
            for index, item in enumerate(cast("list[Any]", value)):
                pending.append((f"{place}[{index}]", item, _of_item(choices, index)))
    return ""


def _choices(schema: Schema, definitions: Mapping[str, Schema]) -> Iterator[Schema]:
    """Yield the members of a union, without references. One that has no type takes any value."""
    if "$ref" in schema:
        yield from _choices(definitions[schema["$ref"].removeprefix(DEFINITIONS)], definitions)
    elif members := schema.get("anyOf") or schema.get("oneOf") or schema.get("allOf"):
        for member in members:
            yield from _choices(member, definitions)
    else:
        yield schema if schema.keys() & {"type", "enum", "const"} else _ANY


def _types(schema: Schema) -> list[str]:
    types: str | list[str] = schema.get("type", [])
    return [types] if isinstance(types, str) else types


def _constants(schema: Schema) -> list[Any] | None:
    return [schema["const"]] if "const" in schema else schema.get("enum")


def _is_text(schema: Schema) -> bool:
    """Return whether a schema takes "NaN" as something else than a float."""
    constants = _constants(schema)
    return "string" in _types(schema) if constants is None else "NaN" in constants


def _has_tags_of(schema: Schema, members: dict[str, Any]) -> bool:
    """Return whether an object may be this member of a tagged union."""
    tags = (
        (members.get(key), _constants(one)) for key, one in schema.get("properties", {}).items()
    )
    return all(type(tag) is not str or not allowed or tag in allowed for tag, allowed in tags)


def _of_member(choices: list[Schema], key: str) -> list[Schema]:
    found = (one.get("properties", {}).get(key, one.get("additionalProperties")) for one in choices)
    return [_ANY if one is True else one for one in found if one not in (None, False)]


def _of_item(choices: list[Schema], index: int) -> list[Schema]:
    found: list[Any] = []
    for one in choices:
        first: list[Any] = one.get("prefixItems", [])
        found.append(first[index] if index < len(first) else one.get("items"))
    return [_ANY if one is True else one for one in found if one not in (None, False)]
