"""Describe the plain JSON of a plan as a JSON Schema (draft 2020-12).

The schema follows the plan, not the annotation, so it covers every type that can be stored, also
registered classes and mixtures of libraries. It leaves out the constraints of `msgspec.Meta`.
"""

from __future__ import annotations

import re
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Flag
from importlib import import_module
from typing import TYPE_CHECKING, Any, cast
from uuid import UUID

from fusee.record.codec.containers import DictPlan, ListPlan, SetPlan, TuplePlan, UnionPlan
from fusee.record.codec.converters import Converter
from fusee.record.codec.objects import ObjectPlan, StructPlan
from fusee.record.codec.pydantic_models import AdapterPlan, ModelPlan
from fusee.record.codec.scalars import Choice, EnumScalar, Scalar, TextForm
from fusee.record.codec.subclasses import SubclassPlan

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.record.codec.plan import Plan

Schema = dict[str, Any]
DEFINITIONS = "#/$defs/"

_SCALARS: dict[type, Schema] = {
    type(None): {"type": "null"},
    bool: {"type": "boolean"},
    int: {"type": "integer"},
    float: {"type": "number"},
    bytes: {"type": "string", "contentEncoding": "base64"},
    bytearray: {"type": "string", "contentEncoding": "base64"},
    Decimal: {"type": "string", "format": "decimal"},
    UUID: {"type": "string", "format": "uuid"},
    date: {"type": "string", "format": "date"},
    datetime: {"type": "string", "format": "date-time"},
    time: {"type": "string", "format": "time"},
    timedelta: {"type": "string", "format": "duration"},
}


class SchemaBuilder:
    """Builds schemas that share their `definitions`, which has one entry for each class."""

    def __init__(self) -> None:
        self.definitions: dict[str, Schema] = {}
        self._names: dict[object, str] = {}

    def schema_of(self, plan: Plan) -> Schema:
        """Return a plan's schema. It refers to a class as `#/$defs/NAME`."""
        schema: Schema = {}
        match plan:
            case Scalar() | TextForm():
                schema = dict(_SCALARS.get(plan.base, {"type": "string"}))
            case Choice():
                schema = {"enum": list(plan.written)}
            case EnumScalar() if issubclass(plan.base, Flag):  # Its members can be combined.
                schema = {"type": "integer"}
            case EnumScalar():
                schema = {"enum": [member.value for member in plan.base]}
            case ListPlan() | SetPlan():
                schema = {"type": "array", "items": self.schema_of(plan.item)}
            case TuplePlan() if plan.base is tuple:
                schema = _array(list(map(self.schema_of, plan.items)), 0)
            case DictPlan():
                schema = {"type": "object", "additionalProperties": self.schema_of(plan.value)}
            case UnionPlan():
                schema = {"anyOf": list(map(self.schema_of, plan.members))}
            case Converter() | SubclassPlan():
                schema = self.schema_of(plan.children()[0])
            case ObjectPlan() | TuplePlan():
                schema = self._reference(plan)
            case ModelPlan() | AdapterPlan():
                schema = self._pydantic(plan)
            case _:
                pass  # Any value.
        return schema

    def _reference(self, plan: ObjectPlan | TuplePlan) -> Schema:
        key = plan.cls if isinstance(plan, ObjectPlan) else plan.base, plan.label
        if key not in self._names:
            name = self._reserve(key, plan.label)  # First, because a class may refer to itself.
            self.definitions[name] = self._definition(plan)
        return {"$ref": DEFINITIONS + self._names[key]}

    def _reserve(self, key: object, label: str) -> str:
        """Choose a name that OpenAPI accepts and that no other class has."""
        stem = re.sub(r"[^\w.]+", "_", label.rpartition("<locals>.")[2], flags=re.ASCII).strip("_")
        name, number = stem or "Class", 1
        while name in self.definitions:
            number += 1
            name = f"{stem}{number}"
        self._names[key], self.definitions[name] = name, {}
        return name

    def _definition(self, plan: ObjectPlan | TuplePlan) -> Schema:
        members = list(map(self.schema_of, plan.children()))
        if isinstance(plan, TuplePlan):
            return _array(members, len(plan.defaults))
        properties = dict(zip((field.key for field in plan.fields), members, strict=True))
        required = [field.key for field in plan.fields if field.required]
        if isinstance(plan, StructPlan):
            if plan.config.tag_field is not None:
                properties = {plan.config.tag_field: {"enum": [plan.config.tag]}, **properties}
                required.insert(0, plan.config.tag_field)
            if plan.config.array_like:
                return _array(list(properties.values()), len(properties) - len(required))
        return {"type": "object", "properties": properties, "required": required}

    def _pydantic(self, plan: ModelPlan | AdapterPlan) -> Schema:
        key = plan.cls if isinstance(plan, ModelPlan) else plan
        if key in self._names:
            return {"$ref": DEFINITIONS + self._names[key]}
        write = (
            plan.cls.model_json_schema if isinstance(plan, ModelPlan) else plan.adapter.json_schema
        )
        try:
            schema: Schema = write(by_alias=plan.by_alias, schema_generator=_pydantic_generator())
        except Exception:  # The model has a type for which pydantic knows no schema.
            return {}
        nested: dict[str, Schema] = schema.pop("$defs", {})
        if isinstance(plan, ModelPlan) and "$ref" not in schema:
            nested[plan.label], schema = schema, {"$ref": DEFINITIONS + plan.label}
        # Models share a definition if it is equal and refers to no other, which might differ.
        keys = {
            name: (key, name) if "'$ref'" in repr(one) else repr(one)
            for name, one in nested.items()
        }
        names = {
            name: self._names.get(one) or self._reserve(one, name) for name, one in keys.items()
        }
        renamed = with_references([schema, nested], lambda name: DEFINITIONS + names[name])
        self.definitions |= {names[name]: one for name, one in renamed[1].items()}
        if isinstance(plan, ModelPlan):
            self._names[key] = renamed[0]["$ref"].removeprefix(DEFINITIONS)
        return cast("Schema", renamed[0])


def _pydantic_generator() -> Any:
    """Return a generator that marks a `Decimal`, which otherwise looks like `float | str`."""
    base: Any = import_module("pydantic.json_schema").GenerateJsonSchema

    def decimal_schema(self: object, schema: object) -> Schema:
        return {**base.decimal_schema(self, schema), "format": "decimal"}

    return type("DecimalMarker", (base,), {"decimal_schema": decimal_schema})


def _array(items: Sequence[Schema], optional_count: int) -> Schema:
    sizes = {"minItems": len(items) - optional_count, "maxItems": len(items)}
    return {"type": "array", **({"prefixItems": items} if items else {}), **sizes}


def with_references(node: Any, reference_of: Callable[[str], str]) -> Any:
    """Return a copy of a schema in which each `#/$defs/NAME` is `reference_of(NAME)`."""
    if isinstance(node, dict):
        members = cast("Schema", node).items()
        return {key: with_references(one, reference_of) for key, one in members}
    if isinstance(node, list):
        return [with_references(one, reference_of) for one in cast("list[Any]", node)]
    if isinstance(node, str) and node.startswith(DEFINITIONS):
        return reference_of(node.removeprefix(DEFINITIONS))
    return node
