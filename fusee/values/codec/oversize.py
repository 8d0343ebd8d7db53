"""Find out that a result is far over its limit, without encoding it (PV-12).

Encoding 200 MiB of small objects would block the loop for half a minute. A sample says whether a
value may be that large. A count, which stops at its bound, then proves it.
"""

from collections.abc import Iterable
from datetime import date, datetime
from decimal import Decimal
from functools import cache, lru_cache
from typing import Any, Final
from uuid import UUID

from fusee.values.codec.containers import DictPlan, ListPlan, SetPlan, TuplePlan, UnionPlan
from fusee.values.codec.objects import ObjectPlan, StructPlan, TypedDictPlan
from fusee.values.codec.plan import Plan, class_of
from fusee.values.codec.pydantic_models import ModelPlan
from fusee.values.codec.scalars import Scalar
from fusee.values.codec.tags import AnyPlan, known_plan

EXCESS: Final = 2
"""A value up to this multiple of its limit is encoded, so that its error has the exact size."""
_SAMPLES_MAX: Final = 256
_FIELDS_MAX: Final = 32
"""Of a dict with more entries, the sample has one."""
_ITEM_BYTES: Final = 8
"""The sample's guess for an item, besides its text."""
LEAVES: Final = frozenset((int, float, bool, type(None), Decimal, UUID, date, datetime))
_CONTAINERS: Final = frozenset((list, tuple, set, frozenset, dict))


def is_oversized(plan: Plan, limit: int, value: Any) -> bool:
    """Return True only if the JSON of a value would have more than `EXCESS` times `limit` bytes."""
    guess = 0
    samples: list[tuple[Iterable[Any], int]] = [((value,), 1)]
    try:
        for items, weight in samples:  # Each of the items stands for `weight` others.
            for item in items:
                cls: Any = type(item)  # pyright: ignore[reportUnknownVariableType]
                if cls is str or cls is bytes:
                    guess += weight * len(item)
                elif cls in LEAVES or len(samples) > _SAMPLES_MAX:
                    continue
                elif cls is dict and len(item) <= _FIELDS_MAX:
                    samples.append((item.values(), weight))
                elif cls in _CONTAINERS:
                    for first in item.values() if cls is dict else item:
                        samples.append(((first,), weight * len(item)))
                        guess += weight * len(item) * _ITEM_BYTES
                        break
                elif names := field_names(cls):
                    fields = getattr(item, "__dict__", None) or {n: getattr(item, n) for n in names}
                    samples.append((fields.values(), weight))
        if guess > limit:
            _Count(EXCESS * limit).add(plan, value)
    except _Exceeded:
        return True
    except Exception:  # The encoder names the fault, such as a cycle.
        pass
    return False


@lru_cache(maxsize=4096)
def field_names(cls: type) -> tuple[str, ...]:
    """Return the fields of a model, a dataclass, a Struct or an attrs class."""
    kinds = "__pydantic_fields__", "__dataclass_fields__", "__struct_fields__"
    attributes = (one.name for one in getattr(cls, "__attrs_attrs__", ()))
    return (*attributes, *(name for kind in kinds for name in getattr(cls, kind, ())))


class _Exceeded(Exception):
    """The count has passed its bound."""


class _Count:
    """Counts bytes that a value's JSON is sure to have. What may be converted counts as none."""

    def __init__(self, bound: int) -> None:
        self._left = bound
        self._classes = cache(_whole_classes)

    def _take(self, size_bytes: int) -> None:
        self._left -= size_bytes
        if self._left < 0:
            raise _Exceeded

    def add(self, plan: Plan, value: Any) -> None:
        """Count a value that has a plan."""
        cls = class_of(value)
        if isinstance(plan, AnyPlan):
            self._add_untyped(value, None)
        elif isinstance(plan, Scalar):
            self._take(len(value) if cls is plan.base and cls in (str, bytes) else 0)
        elif isinstance(plan, UnionPlan):
            members = [member for member in plan.members if member.accepts(value)]
            if len(members) == 1:
                self.add(members[0], value)
        elif isinstance(plan, ListPlan | SetPlan) and cls is plan.base:
            self._take(2 * len(value))
            for item in value:
                self.add(plan.item, item)
        elif isinstance(plan, DictPlan) and cls is dict:
            self._take(4 * len(value))
            for item in value.values():
                self.add(plan.value, item)
        elif isinstance(plan, ModelPlan) and cls is plan.cls:
            self._add_untyped(value, self._classes(plan))
        else:
            for inner, item in _fields(plan, value):
                self._take(2)
                self.add(inner, item)

    def _add_untyped(self, value: Any, classes: frozenset[type] | None) -> None:
        """Count a value without annotation, or a part of a model that has these `classes`."""
        cls: Any = class_of(value)
        if cls is str or cls is bytes:
            self._take(len(value))
        elif cls in _CONTAINERS:
            self._take((4 if cls is dict else 2) * len(value))
            for item in value.values() if cls is dict else value:
                self._add_untyped(item, classes)
        elif classes is not None:
            if cls in classes:
                for name in field_names(cls):
                    self._take(4)
                    self._add_untyped(getattr(value, name), classes)
        elif cls not in LEAVES and (plan := known_plan(value)) is not None:
            self.add(plan, value)


def _fields(plan: Plan, value: Any) -> list[tuple[Plan, Any]]:
    """Return the fields that are written of an object or a tuple, each with its plan."""
    if isinstance(plan, TuplePlan) and class_of(value) is plan.base:
        return [*zip(plan.items, value, strict=True)]
    if isinstance(plan, TypedDictPlan) and class_of(value) is dict:
        declared = zip(plan.names, plan.plans, strict=True)
        return [(inner, value[name]) for name, inner in declared if name in value]
    if isinstance(plan, ObjectPlan) and class_of(value) is plan.cls:
        omits = isinstance(plan, StructPlan) and plan.omits
        return [] if omits else [*zip(plan.plans, plan.get(value), strict=True)]
    return []


def _whole_classes(plan: ModelPlan) -> frozenset[type]:
    """Return the classes in a model's schema, unless it may leave out or convert a field."""
    nodes = plan.schema_nodes()
    keys = "serialization", "serialization_exclude", "serialization_exclude_if"
    if any(node.get(key) for node in nodes for key in keys):
        return frozenset()
    return frozenset(node["cls"] for node in nodes if node["type"] in ("model", "dataclass"))
