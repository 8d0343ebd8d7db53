"""Turn the JSON Schema of a workflow's arguments into the fields of a form, and read them back.

A text, a number or a choice gets a field of its own, and a required object gets one for each of its
members. Any other value is typed as JSON. The engine then checks the values' types.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple

import msgspec

from fusee.values.codec.scalars import is_non_finite_text
from fusee.web.ui.forms import typed_json

Schema = dict[str, Any]
Kind = Literal["string", "integer", "number", "choice", "json"]

FIELDS_MAX = 100
"""With more fields, the form takes all arguments as JSON."""
DEPTH_MAX = 4
_EXAMPLES = {
    "date-time": "2026-06-02T14:00:00Z",
    "date": "2026-06-02",
    "time": "14:00:00",
    "duration": "PT90S",
    "decimal": "9.90",
}
_JSON_EXAMPLES = {"array": "[...]", "object": '{"name": ...}'}


class Field(NamedTuple):
    """One input of the form."""

    path: tuple[str, ...]
    kind: Kind
    is_required: bool
    is_nullable: bool
    hint: str
    """The type, for the label."""
    placeholder: str
    description: str
    choices: tuple[tuple[str, str], ...] = ()
    """The JSON and the label of each choice."""

    @property
    def label(self) -> str:
        """The name of the argument, and those of the members that lead to the value."""
        return ".".join(self.path)

    @property
    def name(self) -> str:
        """The name of the input."""
        return f"argument.{self.label}"


def fields_of(arguments: Schema, definitions: Mapping[str, Schema]) -> list[Field] | None:
    """Return the fields for the arguments of a workflow; None if they need one text of JSON."""
    fields: list[Field] = []
    for field in _members((), arguments, definitions):
        if len(fields) == FIELDS_MAX:
            return None
        fields.append(field)
    return fields


def _members(
    path: tuple[str, ...], parent: Schema, definitions: Mapping[str, Schema]
) -> Iterator[Field]:
    for name, given in parent.get("properties", {}).items():
        schema, is_nullable = _resolved(given, definitions)
        is_required = name in parent.get("required", ())
        is_plain_object = schema.get("properties") and is_required and not is_nullable
        if is_plain_object and len(path) + 1 < DEPTH_MAX:
            yield from _members((*path, name), schema, definitions)
        else:
            yield _field((*path, name), schema, is_required=is_required, is_nullable=is_nullable)


def _resolved(given: Any, definitions: Mapping[str, Schema]) -> tuple[Schema, bool]:
    """Return a schema without its reference and its null, and whether it allows null."""
    schema: Schema = {} if isinstance(given, bool) else dict(given)
    options = [one for one in schema.get("anyOf", ()) if one != {"type": "null"}]
    is_nullable = len(options) < len(schema.get("anyOf", ()))
    if len(options) == 1:
        del schema["anyOf"]
        schema = options[0] | schema
    if "$ref" in schema:
        named = definitions.get(schema.pop("$ref").rpartition("/")[2], {})
        schema = {key: value for key, value in named.items() if key != "description"} | schema
    return schema, is_nullable


def _field(path: tuple[str, ...], schema: Schema, *, is_required: bool, is_nullable: bool) -> Field:
    kind: Kind = "json"
    typed, form = schema.get("type"), str(schema.get("format", ""))
    values = [True, False] if typed == "boolean" else schema.get("enum", [])
    values = [schema["const"]] if "const" in schema else values
    hint, example = "JSON", _JSON_EXAMPLES.get(str(typed), "")
    if values:
        kind, hint = "choice", ""
    elif typed == "string" or form == "decimal":
        kind, hint, example = "string", form or "text", _EXAMPLES.get(form, "")
    elif typed == "integer":
        kind, hint = "integer", "whole number"
    elif typed == "number":
        kind, hint = "number", "number"
    placeholder = example and f"For example {example}"
    if schema.get("default") is not None:
        placeholder = f"Default: {_shown(schema['default'])}"
    choices = tuple((msgspec.json.encode(value).decode(), _shown(value)) for value in values)
    description = str(schema.get("description", ""))
    return Field(path, kind, is_required, is_nullable, hint, placeholder, description, choices)


def _shown(value: object) -> str:
    return value if isinstance(value, str) and value else msgspec.json.encode(value).decode()


def arguments_in(form: Mapping[str, str], fields: Sequence[Field]) -> dict[str, Any]:
    """Return the arguments that a form gives. Raises `ValueError`, which names the field.

    An empty field leaves an optional argument out, so that its default applies.
    """
    arguments: dict[str, Any] = {}
    for field in fields:
        parent = arguments
        for name in field.path[:-1]:
            parent = parent.setdefault(name, {})
        text = form.get(field.name, "")
        text = text if field.kind == "string" else text.strip()
        if text or field.is_required:
            try:
                parent[field.path[-1]] = _value_of(field, text)
            except ValueError as error:
                raise ValueError(f"{field.label}: {error}") from None
    return arguments


def _value_of(field: Field, text: str) -> Any:
    if not text and field.is_nullable:
        return None
    if field.kind == "string":
        return text
    if not text:
        raise ValueError("this needs a value")
    if field.kind in ("choice", "json"):
        return typed_json(text)
    if field.kind == "number" and is_non_finite_text(text):
        return text
    try:
        number = int(text) if field.kind == "integer" else float(text)
        if field.kind == "integer" or math.isfinite(number):
            return number
    except ValueError:
        pass
    example = "1200" if field.kind == "integer" else "1200.5"
    raise ValueError(f"{text[:40]!r} is no {field.hint}; write it like {example}")
