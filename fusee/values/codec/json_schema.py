"""Describe the plain JSON of a plan as a JSON Schema (draft 2020-12).

The schema follows the plan, not the annotation, so it covers every type that can be stored, also
registered classes and mixtures of libraries. It leaves out the constraints of `msgspec.Meta`.
"""

from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from typing import Any
from uuid import UUID

import msgspec

from fusee.values.codec.containers import DictPlan, ListPlan, SetPlan, TuplePlan, UnionPlan
from fusee.values.codec.converters import Converter
from fusee.values.codec.exact import plain_payload
from fusee.values.codec.model_schemas import schemas_of
from fusee.values.codec.objects import ExtraItemsPlan, ObjectPlan, StructPlan
from fusee.values.codec.plan import Plan, class_of
from fusee.values.codec.pydantic_models import AdapterPlan, ModelPlan
from fusee.values.codec.scalars import Choice, EnumScalar, Scalar, TextForm, write
from fusee.values.codec.schema_definitions import Definitions, Schema
from fusee.values.codec.sentinels import SentinelPlan
from fusee.values.codec.subclasses import SubclassPlan

RESULT_SUFFIX = "Output"
_SCALARS: dict[type, Schema] = {
    type(None): {"type": "null"},
    bool: {"type": "boolean"},
    int: {"type": "integer"},
    str: {"type": "string"},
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
    """Builds schemas that share their `definitions`, and refer to a class as `#/$defs/NAME`.

    A class has one definition, unless it is read and written in different forms. Describe all
    inputs before the results, so that the form of an input gets the plain name of its class.
    """

    def __init__(self) -> None:
        self._definitions = Definitions()
        self._inputs = _Drafter(self._definitions, is_result=False)
        self._results = _Drafter(self._definitions, is_result=True)

    @property
    def definitions(self) -> dict[str, Schema]:
        """The definitions that the schemas so far refer to, by name."""
        return self._definitions.named()

    def input_schema(self, plan: Plan) -> Schema:
        """Return the schema of the JSON that a plan accepts."""
        schema: Schema = self._definitions.resolved(self._inputs.schema_of(plan))
        return schema

    def result_schema(self, plan: Plan) -> Schema:
        """Return the schema of the JSON that a plan writes."""
        schema: Schema = self._definitions.resolved(self._results.schema_of(plan), RESULT_SUFFIX)
        return schema


class _Drafter:
    """Describes either inputs or results, with references to drafts."""

    def __init__(self, definitions: Definitions, *, is_result: bool) -> None:
        self._definitions = definitions
        self._is_result = is_result
        self._known: dict[object, Schema] = {}

    def schema_of(self, plan: Plan) -> Schema:
        schema: Schema = {}
        match plan:
            case Scalar() | TextForm():
                schema = dict(_SCALARS.get(plan.base, {"type": "string"}))
            case Choice():
                schema = _choice(plan.written)
            case EnumScalar() if issubclass(plan.base, Flag):  # Its members can be combined.
                schema = {"type": "integer"}
            case EnumScalar():
                schema = self._reference(plan, plan.base)
            case ListPlan() | SetPlan():
                schema = {"type": "array", "items": self.schema_of(plan.item)}
            case TuplePlan() if plan.base is tuple:
                schema = _array(list(map(self.schema_of, plan.items)), 0)
            case DictPlan():
                schema = {"type": "object", "additionalProperties": self.schema_of(plan.value)}
            case SentinelPlan():
                schema = {"type": "null"}
            case UnionPlan():  # Plain JSON cannot name a sentinel.
                members = [m for m in plan.members if not isinstance(m, SentinelPlan)]
                members = list(plan.members) if self._is_result or not members else members
                schema = {"anyOf": list(map(self.schema_of, members))}
            case Converter() | SubclassPlan():
                schema = self.schema_of(plan.children()[0])
            case ObjectPlan() | TuplePlan():
                schema = self._reference(
                    plan, plan.cls if isinstance(plan, ObjectPlan) else plan.base
                )
            case ModelPlan() | AdapterPlan():
                schema = self._pydantic(plan)
            case _:
                pass  # Any value.
        return schema

    def _reference(self, plan: Plan, cls: Any) -> Schema:
        key = cls, plan.label  # The label has the arguments of a generic class.
        if key not in self._known:
            # The reference comes first, because a class may refer to itself.
            self._known[key], draft = self._definitions.draft(_title_of(plan))
            draft |= self._definition(plan, cls)
        return self._known[key]

    def _definition(self, plan: Plan, cls: Any) -> Schema:
        if issubclass(cls, Enum):
            return _choice([msgspec.json.decode(plain_payload(write(plan.lower(m)))) for m in cls])
        members = list(map(self.schema_of, plan.children()))
        if isinstance(plan, TuplePlan):
            return _array(members, len(plan.defaults))
        assert isinstance(plan, ObjectPlan), plan
        extra = {"additionalProperties": members.pop()} if isinstance(plan, ExtraItemsPlan) else {}
        properties = dict(zip((field.key for field in plan.fields), members, strict=True))
        required = [field.key for field in plan.fields if field.required]
        if isinstance(plan, StructPlan):
            if plan.config.tag_field is not None:
                properties = {plan.config.tag_field: _choice([plan.config.tag]), **properties}
                required.insert(0, plan.config.tag_field)
            if plan.config.array_like:
                return _array(list(properties.values()), len(properties) - len(required))
        return {"type": "object", "properties": properties, "required": required, **extra}

    def _pydantic(self, plan: ModelPlan | AdapterPlan) -> Schema:
        key = plan.cls if isinstance(plan, ModelPlan) else plan
        if key not in self._known:
            try:
                forms = schemas_of(plan, is_result=self._is_result)
            except Exception:  # Pydantic cannot describe the model, or a hook of the model raises.
                return {}
            choices = [self._definitions.drafted(*one) for one in forms]
            self._known[key] = {"anyOf": choices} if choices[1:] else choices[0]
        return self._known[key]


def _title_of(plan: Plan) -> str:
    return plan.label.rpartition("<locals>.")[2]


def _choice(values: Sequence[Any]) -> Schema:
    """Return the schema of some values. Generators need their type, if they have only one."""
    first, *others = set(map(class_of, values))
    return {"enum": list(values), **({} if others else _SCALARS.get(first, {}))}


def _array(items: Sequence[Schema], optional_count: int) -> Schema:
    sizes = {"minItems": len(items) - optional_count, "maxItems": len(items)}
    return {"type": "array", **({"prefixItems": items} if items else {}), **sizes}
