"""Snapshots: the JSON of a value and the copy that a reader would get, made without reading.

A *simple* type is one whose reader runs no code of the application and checks no constraints. A
simple value has exactly the annotated classes, and nothing that `Plan.lower` would convert. For
those, one function that is generated from the plan checks the value and copies it (PV-1).

A snapshot never refuses a value. Any other type or value takes the general path: `Plan.lower`,
which names the fault if there is one, and then the reader.
"""

from collections.abc import Callable, Collection
from datetime import UTC, date, datetime
from inspect import getattr_static, isdatadescriptor, ismemberdescriptor
from itertools import combinations
from typing import Any
from uuid import UUID

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec.containers import DictPlan, ListPlan, TuplePlan, UnionPlan
from fusee.values.codec.exact import KEY, may_have_tag
from fusee.values.codec.objects import ObjectPlan, StructPlan, TypedDictPlan
from fusee.values.codec.plan import Plan, class_of, reachable
from fusee.values.codec.pydantic_models import ModelPlan
from fusee.values.codec.scalars import (
    Choice,
    EnumScalar,
    FloatScalar,
    Scalar,
    TextForm,
    is_detached,
    write,
)
from fusee.values.codec.source import (
    COPY_ANY,
    IS_FLOAT,
    IS_INT,
    NotSimple,
    Source,
    give_up,
    require,
    unless,
)
from fusee.values.codec.tags import AnyPlan
lazy from fusee.values.codec.model_snapshots import have_distinct_tags

type _Take = Callable[[Any], tuple[Any, Any]]
"""Returns the lowered value and the copy. Raises if the value is not simple."""


class Snapshotter:
    """Takes the snapshots of one plan's values."""

    def __init__(self, plan: Plan, *, skips_validators: bool = False) -> None:
        """With `skips_validators`, an attrs class is simple even if it has validators."""
        self._plan = plan
        self._skips_validators = skips_validators
        self._has_models = False
        self._takes: dict[bool, _Take | None] = {}
        """The function for each value of `copies`. None means that the plan is not simple."""

    def take(self, value: Any, copies: bool = True) -> tuple[bytes, Any] | None:
        """Return the JSON and the copy of a simple value, and None for any other.

        Without `copies`, only the JSON is of use, and only to compare it with a payload: it may be
        wrong if another thread changes the value meanwhile.
        """
        if not WRITER.rules.stores_exact_values:
            return None
        try:
            if copies not in self._takes:  # Not earlier, because many codecs never write a value.
                self._takes[copies], self._has_models = None, _has_models(self._plan)
                self._takes[copies] = _build(self._plan, copies, self._skips_validators)
            if (take := self._takes[copies]) is None:
                return None
            lowered, copy = take(value)
            data = write(lowered)
        except Exception:
            return None
        # Without models there is no tag, so this is a user's key, which `lower` must wrap.
        return None if not self._has_models and may_have_tag(data) else (data, copy)


def _has_models(plan: Plan) -> bool:
    return any(isinstance(node, ModelPlan) for node in reachable(plan))


def _build(plan: Plan, copies: bool, skips_validators: bool = False) -> _Take:
    """Return the function of a simple plan. Raises `NotSimple`."""
    require(not (plan.constrained or plan.hooked))
    if isinstance(plan, ModelPlan):
        return plan.snapshot(copies)
    if not _has_models(plan):
        builder = _Builder(skips_validators=skips_validators)
        copy = builder.copy(plan)
        return builder.source.compile(f"(copy := {copy}), copy", copies)
    # A model is not written as it is, so neither is a container of models.
    if isinstance(plan, ListPlan):
        return _list_of_models(plan, copies)
    if type(plan) is DictPlan and plan.key_type is None:
        return _dict_of_models(plan, copies)
    if isinstance(plan, UnionPlan):
        return _union_of_models(plan, copies)
    raise NotSimple


def _list_of_models(plan: ListPlan, copies: bool) -> _Take:
    take_item = _build(plan.item, copies)

    def take(value: Any) -> tuple[Any, Any]:
        require(type(value) in plan.accepted)
        lowered, items = zip(*map(take_item, value), strict=True) if value else ((), ())
        return lowered, plan.base(items)

    return take


def _dict_of_models(plan: DictPlan, copies: bool) -> _Take:
    take_values = _list_of_models(ListPlan(plan.label, plan.value, list, (list,)), copies)

    def take(value: Any) -> tuple[Any, Any]:
        keys = [*value] if class_of(value) is dict else give_up()
        require({*map(type, keys)} <= {str} and KEY not in keys)
        lowered, items = take_values([*value.values()])
        return dict(zip(keys, lowered, strict=True)), dict(zip(keys, items, strict=True))

    return take


def _union_of_models(plan: UnionPlan, copies: bool) -> _Take:
    by_class: dict[type, _Take] = {}
    for member in plan.members:
        if isinstance(member, ModelPlan):
            by_class[member.cls] = _build(member, copies)
        elif isinstance(member, ListPlan) and _has_models(member):
            by_class[list] = _build(member, copies)
        elif member.plain:
            by_class |= dict.fromkeys(member.plain, _build(member, copies))
    for one, other in combinations(plan.members, 2):
        if one.kinds & other.kinds:  # The reader takes the first member that can read the JSON.
            tags = (
                m.simple.tags if isinstance(m, ModelPlan) and m.simple else {} for m in (one, other)
            )
            require(have_distinct_tags(*tags))
    models = [member.origin for member in plan.members if isinstance(member, ModelPlan)]
    require(len({*models}) == len(models))  # `Page[Item]` also accepts a `Page`.

    def take(value: Any) -> tuple[Any, Any]:
        return by_class[class_of(value)](value)

    return take


class _Builder:
    """Generates the function that copies values which msgspec can write as they are."""

    def __init__(self, *, skips_validators: bool) -> None:
        self.source = Source()
        self._skips_validators = skips_validators
        self._functions: dict[Plan, str] = {}
        """The name of each container's function, since a class may refer to itself."""

    def copy(self, plan: Plan) -> str:
        """Return the expression for the copy of `item`. Raises `NotSimple`."""
        require(not (plan.constrained or plan.hooked))
        name = self.source.name
        if test := self._immutable(plan):
            return f"(item if {test} else give_up())"
        if isinstance(plan, AnyPlan):
            return COPY_ANY
        if function := _json_copier(plan):
            return f"{function}(item, depth)"
        if isinstance(plan, (Scalar, EnumScalar)):
            require(not (isinstance(plan, EnumScalar) and plan.is_numbered))
            reread = f"{name(_reread)}({name(plan)}, item)"
            is_utc = f"type(item) is {name(datetime)} and item.tzinfo is {name(UTC)}"
            return (
                f"(item if {is_utc} and not item.fold else {reread})"
                if plan.base is datetime
                else reread
            )
        if isinstance(plan, UnionPlan):
            cases = (f"{self.copy(m)} if {self._accepts(m)} else " for m in plan.members)
            plains = [f"({self._is_exactly(cls)})" for cls in plan.plain] or ["False"]
            return f"(item if {' or '.join(plains)} else {''.join(cases)}give_up())"
        if plan not in self._functions:
            function = self._functions[plan] = name()
            self.source.define(function, *self._container(plan))
        return f"{self._functions[plan]}(item, depth)"

    def _immutable(self, plan: Plan) -> str:
        """Return the test for a value that is its own copy, or "" if the plan has other values."""
        if isinstance(plan, FloatScalar):
            return IS_FLOAT
        if isinstance(plan, Choice):
            require(not (plan.is_numbered or any(map(is_detached, plan.values))))
            classes = self.source.name(set(map(class_of, plan.values)))
            choices = self.source.name({(class_of(choice), choice) for choice in plan.values})
            return f"type(item) in {classes} and (type(item), item) in {choices}"
        if isinstance(plan, (Scalar, EnumScalar, TextForm)) and plan.plain:
            return self._is_exactly(*plan.plain)
        return ""

    def _is_exactly(self, cls: type) -> str:
        return IS_INT if cls is int else f"type(item) is {self.source.name(cls)}"

    def _accepts(self, plan: Plan) -> str:
        if isinstance(plan, ObjectPlan) and not isinstance(plan, TypedDictPlan):
            return self._is_exactly(plan.cls)
        return f"{self.source.name(plan.accepts)}(item)"

    def _container(self, plan: Plan) -> tuple[type, list[str]]:
        """Return the class of a container, and the statements that return its copy."""
        name = self.source.name
        is_list = isinstance(plan, ListPlan) and plan.base is list
        if is_list and _json_copier(*plan.children()) == "copy_dict":
            body = ["copy = copy_list(value, depth - 1)", unless("{*map(type, copy)} <= {dict}")]
            return list, [*body, "return copy"]
        if isinstance(plan, ListPlan):
            items = f"[{self.copy(plan.item)} for item in value]"
            if body := self._loop_over_flat_objects(plan.item):
                items = "copies"
            items = items if plan.base is list else f"tuple({items})"
            return plan.base, [*body, f"return {items}"]
        if type(plan) is DictPlan:
            is_choice = isinstance(plan.key, (Choice, EnumScalar)) and len(plan.key.kinds) == 1
            require(is_choice or plan.key.plain & {str, int, UUID, date})
            keys = f"[{self.copy(plan.key)} for item in value]"
            values = f"[{self.copy(plan.value)} for item in value.values()]"
            return dict, [f"return dict(zip({keys}, {values}))"]
        if isinstance(plan, TuplePlan):
            require(not (plan.base.__dictoffset__ or plan.stored_names))
            body = [unless(f"len(value) == {len(plan.items)}"), "copy = [*value]"]
            for index, inner in enumerate(plan.items):
                body += [f"item = value[{index}]", f"copy[{index}] = {self.copy(inner)}"]
            return plan.base, [*body, "return tuple.__new__(type(value), copy)"]
        if isinstance(plan, TypedDictPlan):
            body = [
                "copy = value.copy()",
                unless(f"{name(plan.required)} <= copy.keys() <= {name(plan.keys)}"),
                unless("{*map(type, copy)} <= {str}"),
            ]
            for key, inner in zip(plan.names, plan.plans, strict=True):
                body.append(f"if {key!r} in copy:")
                body.append(f"    item = copy[{key!r}]; copy[{key!r}] = {self.copy(inner)}")
            return dict, [*body, "return copy"]
        if isinstance(plan, ObjectPlan):
            return plan.cls, [*self._object(plan), "return copy"]
        raise NotSimple

    def _loop_over_flat_objects(self, item: Plan) -> list[str]:
        """Return statements that set `copies` without a call for each item, if the items allow."""
        if not isinstance(item, ObjectPlan) or isinstance(item, TypedDictPlan):
            return []
        if not all(map(self._immutable, item.plans)):
            return []
        check = unless(f"type(value) is {self.source.name(item.cls)}")
        lines = [check, *self._object(item), "copies.append(copy)"]
        return ["copies = []", "for value in value:", *(f"    {line}" for line in lines)]

    def _object(self, plan: ObjectPlan) -> list[str]:
        """Return statements that make the copy as the reader does, without the constructor."""
        cls, name = plan.cls, self.source.name
        require(not (issubclass(cls, Collection) or hasattr(cls, "__attrs_pre_init__")))
        require(not plan.slots)
        require(self._skips_validators or not plan.has_validators)
        require(not any(field.startswith("_") for field in plan.names))
        declared = [getattr_static(plan.cls, field, None) for field in plan.names]
        read, store = "value.{0}", f"{name(object.__setattr__)}(copy, {{0!r}}, {{1}})"
        if isinstance(plan, StructPlan):
            require(not (plan.omits or plan.stored_names) and plan.attributes is None)
            body, store = ["fields = {}"], "fields[{0!r}] = {1}"
        elif plan.attributes is None:
            require(all(map(ismemberdescriptor, declared)))
            body = [f"copy = new({name(cls)})"]
        else:
            require(not any(map(isdatadescriptor, declared)))
            read, store = "state[{0!r}]", "if COPIES: fields[{0!r}] = {1}"
            body = ["copy, state = value, value.__dict__"]
            body.append(f"if COPIES: copy = new({name(cls)}); fields = copy.__dict__")
            body.append(unless(f"len(state) == {len(plan.names)}"))
            if hasattr(plan.cls, "__attrs_attrs__"):  # msgspec follows the order of `__dict__`.
                body.append(unless(f"(*state,) == {plan.names!r}"))
        for field, inner in zip(plan.names, plan.plans, strict=True):
            body.append(f"item = {read.format(field)}")
            require(not (inner.constrained or inner.hooked))
            test = self._immutable(inner)
            body.append(unless(test) if test else f"item = {self.copy(inner)}")
            body.append(store.format(field, "item"))
        return [*body, f"copy = {name(cls)}(**fields)"] if isinstance(plan, StructPlan) else body


def _json_copier(plan: Plan) -> str:
    """Return the function for a dict or a list of values without annotation, or else ""."""
    require(not any(inner.constrained or inner.hooked for inner in plan.children()))
    if type(plan) is DictPlan and isinstance(plan.value, AnyPlan):
        return "copy_dict" if [*plan.key.plain] == [str] else ""
    if isinstance(plan, ListPlan) and isinstance(plan.item, AnyPlan):
        return "copy_list" if plan.base is list else ""
    return ""


def _reread(plan: Plan, value: Any) -> Any:
    """Return the copy of a scalar that is mutable, or whose zone the reader makes anew."""
    require(plan.lower(value) is value)
    return plan.lift(msgspec.json.decode(write(value)))
