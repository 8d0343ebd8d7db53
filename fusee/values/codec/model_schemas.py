"""The JSON Schemas of what Fusee reads and writes for pydantic's types.

Pydantic's own schemas describe neither. Each class reads the keys that its config allows, while a
result is the stored JSON: the outermost model decides whether it has aliases, it has no computed
fields, and it falls back to field names if the model cannot read its own aliases (`_FORMS` in
`pydantic_models`). So pydantic gets a copy of the core schema in which each field has its real key.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from importlib import import_module
from typing import Any, NamedTuple, cast

from fusee.values.codec.containers import OBJECT
from fusee.values.codec.pydantic_models import AdapterPlan, ModelPlan
lazy from fusee.values.codec.schema_definitions import Schema

Node = dict[str, Any]
"""A part of a core schema."""

_FIELD_SETS = ("model-fields", "dataclass-args", "typed-dict")
_NOT_SCHEMAS = ("default", "metadata", "config", "expected", "function", "computed_fields")
_ANY: Node = {"type": "any"}


class ModelSchema(NamedTuple):
    """A schema, and the definitions of the classes that it refers to."""

    schema: Schema
    definitions: dict[str, Schema]


def schemas_of(plan: ModelPlan | AdapterPlan, *, is_result: bool) -> list[ModelSchema]:
    """Return the schemas of a plan. A result has several if its form depends on its value."""
    core = dict(
        plan.cls.__pydantic_core_schema__
        if isinstance(plan, ModelPlan)
        else plan.adapter.core_schema
    )
    forms = _written_forms(core) if is_result and plan.by_alias else [plan.by_alias]
    found = [_generated(core, by_alias=form, is_result=is_result) for form in forms]
    unconverted = _nodes(core, skips=lambda node, _: "function" in node.get("serialization", ()))
    if is_result and any(_may_be_binary(*one) for one in unconverted):
        # The whole value is then written with tags.
        found.append(ModelSchema({"type": "object"} if plan.kinds == OBJECT else {}, {}))
    return found


def _generated(core: Node, *, by_alias: bool, is_result: bool) -> ModelSchema:
    edited = _with_keys(core, {}, by_alias=by_alias, is_result=is_result)
    # Inside a list, the outermost class gets a definition like any other.
    schema = _generator()(by_alias=True).generate(
        {"type": "list", "items_schema": edited}, "serialization" if is_result else "validation"
    )
    definitions: dict[str, Schema] = schema.get("$defs", {})
    for name, one in definitions.items():
        # Pydantic puts the module before the name of a class if two have the same.
        one["title"] = one.get("title", name) if "__" in name else name.rstrip("_")
    return ModelSchema(schema["items"], definitions)


@cache
def _generator() -> Any:
    base: Any = import_module("pydantic.json_schema").GenerateJsonSchema

    class Generator(base):  # type: ignore[misc]
        def decimal_schema(self, schema: Node) -> Schema:
            return {"type": "string", "format": "decimal"}  # A number would lose digits.

        def bytes_schema(self, schema: Node) -> Schema:
            found: Schema = base.bytes_schema(self, schema)
            if found.get("format") == "binary":  # Generators would take it for an upload.
                del found["format"]
            return found

        def json_schema(self, schema: Node) -> Schema:
            return {"type": "string", "contentMediaType": "application/json"}

        def field_is_present(self, field: Node) -> bool:
            return not field.get("serialization_exclude") and base.field_is_present(self, field)

        def ser_schema(self, schema: Node) -> Schema | None:
            found: Schema | None = base.ser_schema(self, schema)
            return {} if found is None and _is_own_serializer(schema) else found

        def handle_invalid_for_json_schema(self, schema: Node, error_info: str) -> Schema:
            return {}

        def emit_warning(self, kind: str, detail: str) -> None:
            """Say nothing about a default or a choice that the schema leaves out."""

    return Generator


def _is_own_serializer(schema: Node) -> bool:
    """Return whether the application's function writes a value, and so may write anything."""
    function = schema.get("function")
    module = str(getattr(getattr(function, "func", function), "__module__", ""))
    packages = ("pydantic", "pydantic_core", "pydantic_extra_types")
    return function is not None and module.partition(".")[0] not in packages


def _may_be_binary(node: Node, config: Node) -> bool:
    """Return whether a node takes bytes that pydantic cannot write to JSON and read again."""
    written, read = (config.get(key, "utf8") for key in ("ser_json_bytes", "val_json_bytes"))
    return bool(node["type"] == "bytes" and (written == "utf8" or written != read))


# ---------------------------------------------------------------- keys


def _with_keys(part: Any, config: Node, *, by_alias: bool, is_result: bool) -> Any:
    """Return a copy of any part of a core schema. `config` is that of the enclosing class."""
    if type(part) in (list, tuple):
        items = (_with_keys(one, config, by_alias=by_alias, is_result=is_result) for one in part)
        return type(part)(items)
    if type(part) is not dict:
        return part
    node = cast("Node", part)
    is_schema = isinstance(node.get("type"), str)  # Else fields by name, or a union's choices.
    config = node.get("config", config) if is_schema else config
    copy = {
        key: one
        if is_schema and key in _NOT_SCHEMAS
        else _with_keys(one, config, by_alias=by_alias, is_result=is_result)
        for key, one in node.items()
    }
    if is_schema and node["type"] in _FIELD_SETS:
        copy.pop("computed_fields", None)
        for name, field in _fields(copy):
            path = [field.get("serialization_alias", name) if by_alias else name]
            if not is_result and path not in (paths := _read_paths(name, field, config)):
                path = min(paths, key=len)
            field["validation_alias"] = field["serialization_alias"] = path[0]
            if len(path) > 1:  # The value is somewhere inside that of the key.
                has_default = not _is_required(field)
                field["schema"] = {"type": "default", "schema": _ANY} if has_default else _ANY
                field.pop("metadata", None)
    return copy


def _fields(node: Node) -> list[tuple[str, Node]]:
    fields = node["fields"]
    is_dataclass = node["type"] == "dataclass-args"
    return [(one["name"], one) for one in fields] if is_dataclass else list(fields.items())


def _is_required(field: Node) -> bool:
    return bool(field["schema"]["type"] != "default" and field.get("required", True))


def _read_paths(name: str, field: Node, config: Node) -> list[list[Any]]:
    """Return where a class looks for a field. Most paths are one key."""
    alias = field.get("validation_alias")
    if alias is None or config.get("validate_by_alias") is False:
        return [[name]]
    paths = [[alias]] if isinstance(alias, str) else alias
    paths = paths if isinstance(paths[0], list) else [paths]
    reads_names = config.get("validate_by_name") or config.get("populate_by_name")
    return [*paths, [name]] if reads_names else paths


def _written_forms(core: Node) -> list[bool]:
    """Return whether results have aliases: always, never, or both answers.

    A value is written with field names if it holds an instance of a class that refuses its aliases.
    """
    if not any(_refuses_own_aliases(*one) for one in _nodes(core)):
        return [True]
    others = (node for node, _ in _nodes(core, skips=_refuses_own_aliases))
    fields = (one for node in others if node["type"] in _FIELD_SETS for one in _fields(node))
    has_alias = any(field.get("serialization_alias", name) != name for name, field in fields)
    return [True, False] if has_alias else [False]


def _refuses_own_aliases(node: Node, config: Node) -> bool:
    if node["type"] not in _FIELD_SETS:
        return False
    forbids = (node.get("extra_behavior") or config.get("extra_fields_behavior")) == "forbid"
    return any(
        [field.get("serialization_alias", name)] not in _read_paths(name, field, config)
        for name, field in _fields(node)
        if not field.get("serialization_exclude") and (forbids or _is_required(field))
    )


def _nodes(
    core: Node, *, skips: Callable[[Node, Node], bool] | None = None
) -> Iterator[tuple[Node, Node]]:
    """Yield the nodes that a value may reach outside of skipped ones, each with its config."""
    shared: dict[str, Node] = {}
    ahead: list[tuple[Any, Node]] = [(core, {})]
    for part, outer in ahead:  # The list grows meanwhile.
        if type(part) in (list, tuple):
            ahead += ((one, outer) for one in part)
        elif type(part) is not dict:
            continue
        elif not isinstance((node := cast("Node", part)).get("type"), str):
            ahead += ((one, outer) for one in node.values())
        elif node["type"] == "definitions":
            shared |= {one["ref"]: one for one in node["definitions"]}
            ahead.append((node["schema"], outer))
        elif node["type"] == "definition-ref":
            ahead.append((shared.pop(node["schema_ref"], None), outer))
        elif not (skips and skips(node, node.get("config", outer))):
            own = node.get("config", outer)
            yield node, own
            ahead += ((one, own) for key, one in node.items() if key not in _NOT_SCHEMAS)
