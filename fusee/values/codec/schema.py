"""Build the plan of an annotation, and refuse an annotation that cannot be stored.

docs/internals/payloads.md has the table of types. The members of a union must differ in their kind
of JSON. Classes may instead differ in their tags, in a `Literal` field, or in their required
fields. An ambiguous union is refused here, because a later call would fail or, worse, read the
wrong class.
"""

import collections
import collections.abc as cabc
import copy
import inspect
import types
import typing
from enum import Enum
from itertools import combinations
from typing import Any, Literal, TypeVar, Union, get_args, get_origin

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.run_rules import WRITER, call_at_level
from fusee.values.codec import hints
from fusee.values.codec.containers import (
    OBJECT,
    DictPlan,
    FrozenDictPlan,
    ListPlan,
    SetPlan,
    TuplePlan,
    UnionPlan,
)
from fusee.values.codec.converters import Converter, converter_for, plain_class
from fusee.values.codec.layouts import (
    is_numbered,
    member_named,
    names_of,
    stored_member,
    with_member,
)
from fusee.values.codec.model_patches import Patcher, field_names
from fusee.values.codec.objects import ExtraItemsPlan, ObjectPlan, StructPlan, TypedDictPlan
from fusee.values.codec.plan import (
    CONTEXT_REFUSAL,
    NOTHING,
    Plan,
    PlanError,
    class_of,
    is_context,
    reachable,
)
from fusee.values.codec.pydantic_models import AdapterPlan, ModelPlan, read_model
from fusee.values.codec.scalars import (
    INT,
    SCALAR_PLANS,
    Choice,
    EnumScalar,
    FloatScalar,
    Scalar,
    kind_of,
    read_text_form,
    write,
)
from fusee.values.codec.sentinels import SentinelPlan
from fusee.values.codec.subclasses import SubclassPlan
from fusee.values.codec.tags import ANY, AnyPlan, register_class

_LISTS = {
    list: (list,),
    cabc.Sequence: (list, tuple),
    cabc.MutableSequence: (list,),
    cabc.Collection: (list, tuple),
    cabc.Iterable: (list, tuple),
}
_SETS: dict[Any, tuple[type, tuple[type, ...]]] = {
    set: (set, (set,)),
    frozenset: (frozenset, (frozenset,)),
    cabc.Set: (set, (set, frozenset)),
    cabc.MutableSet: (set, (set,)),
}
_DICTS = (dict, frozendict, cabc.Mapping, cabc.MutableMapping)
_INSTEAD: dict[Any, str] = {
    collections.deque: "list",
    collections.defaultdict: "dict",
    collections.OrderedDict: "dict",
    collections.Counter: "dict[..., int]",
    cabc.Iterator: "list",
    cabc.Generator: "list",
    cabc.AsyncIterable: "list",
    cabc.AsyncIterator: "list",
    cabc.AsyncGenerator: "list",
    memoryview: "bytes",
    complex: "tuple[float, float]",
    range: "list[int]",
}

NOT_A_BASIC_TYPE = (
    "cannot be stored in a run that started below format level 3; use it in new runs, after "
    "`fusee cluster upgrade --finalize`"
)

_UNTYPED = AnyPlan()
"""Stores values as `ANY` does, for annotations that msgspec would not read as Any."""
_UNTYPED.native = False

_plans: dict[Any, Plan] = {}
_PLANS_MAX = 4096


def plan_of(annotation: Any) -> Plan:
    """Return the plan of an annotation. Raises `PlanError` if it cannot be stored."""
    try:
        known = _plans.get(annotation)
    except TypeError:  # unhashable metadata in Annotated
        return _build_checked(annotation, _BuildState())
    if known is None:
        known = _build_checked(annotation, _BuildState())
        if len(_plans) < _PLANS_MAX:
            _plans[annotation] = known
    return known


_PATCHER = Patcher(plan_of)


def clear_plan_cache() -> None:
    """Clear the cache of plans. Existing codecs keep theirs."""
    _plans.clear()
    field_names.cache_clear()


def check_basic(annotation: Any) -> None:
    """Raise `PlanError` if format levels 1 and 2 refuse the annotation."""
    _build_checked(annotation, _BuildState(is_basic=True))


def register(annotation: Any) -> None:
    """Allow the classes that `annotation` mentions in values without annotation."""
    for plan in reachable(plan_of(annotation)):
        cls = plan.base if isinstance(plan, (EnumScalar, TuplePlan)) else getattr(plan, "cls", None)
        if cls is not None and cls is not tuple and not isinstance(plan, TypedDictPlan):
            register_class(cls, plan_of(cls))


def decoder_of(
    annotation: Any, plan: Plan, *, is_strict: bool = True
) -> msgspec.json.Decoder[Any] | None:
    """Return msgspec's decoder for the annotation, or None if only `lift` can read it."""
    if not all(node.native for node in reachable(plan)):
        return None
    if isinstance(plan, ModelPlan):
        annotation = plan.cls
    try:
        return msgspec.json.Decoder(
            Any if plan is ANY else annotation, strict=is_strict, dec_hook=_read_custom
        )
    except TypeError, NotImplementedError:  # The latter for a choice beyond 64 bits.
        return None


def _read_custom(cls: Any, raw: Any) -> Any:
    # msgspec takes these two for custom classes. Older runs keep seeing that refusal.
    if cls in (object, cabc.Iterable) and WRITER.rules.stores_exact_values:
        return raw
    try:
        return read_model(cls, raw) if hints.is_pydantic(cls) else read_text_form(cls, raw)
    except PlanError as error:
        raise ValueError(error.text) from None


# ---------------------------------------------------------------- building


class _BuildState:
    """The state of one `plan_of` call."""

    def __init__(self, *, is_basic: bool = False) -> None:
        self.is_basic = is_basic
        self.open: dict[Any, Plan] = {}
        """The plans of the classes and aliases being built, which may refer to themselves."""
        self.unions: list[UnionPlan] = []
        """Unions still to check: a member's fields are not known while it is being built."""

    def require_level_3(self, annotation: Any) -> None:
        """Mark an annotation that format levels 1 and 2 refuse."""
        if self.is_basic:
            raise PlanError(f"{hints.label(annotation)} {NOT_A_BASIC_TYPE}")


def _build_checked(annotation: Any, state: _BuildState) -> Plan:
    first = len(state.unions)
    try:
        plan = _build(annotation, state)
        for union in state.unions[first:]:
            _check_union(union, is_basic=state.is_basic)
    finally:
        del state.unions[first:]
    return plan


def _build(annotation: Any, state: _BuildState) -> Plan:
    if isinstance(annotation, TypeVar):
        return _build_variable(annotation, state)
    inner = hints.unwrap(annotation)
    if inner is annotation:
        return _build_type(annotation, state)
    if getattr(get_origin(annotation), "_name", "") == "ReadOnly":
        state.require_level_3(annotation)
    if hints.is_alias(annotation):
        return _build_alias(annotation, inner, state)
    metadata = hints.metadata_of(annotation)
    if any(map(hints.is_for_pydantic, metadata)):
        try:
            plan = _build_checked(inner, state)
        except PlanError:  # Its discriminator or its serializer may tell pydantic how.
            state.require_level_3(inner)
            return AdapterPlan(hints.label(inner), annotation, _PATCHER)
    else:
        plan = _build(inner, state)
    is_constrained = any(isinstance(extra, msgspec.Meta) for extra in metadata)
    if is_constrained and plan is not ANY and plan not in state.open.values():
        # Only msgspec's decoder checks constraints, so no value may take the direct path.
        plan = copy.copy(plan)
        plan.plain = NOTHING
        plan.constrained = True
    return plan


def _build_alias(alias: Any, value: Any, state: _BuildState) -> Plan:
    if alias in state.open or (value is Any and alias.__name__ == "JsonValue"):
        state.require_level_3(alias)
        return _UNTYPED
    # Where an alias refers to itself, values are stored as if they had no annotation.
    state.open[alias] = _UNTYPED
    try:
        return _build(value, state)
    finally:
        del state.open[alias]


def _build_variable(variable: Any, state: _BuildState) -> Plan:
    bound = (variable.__bound__ or Any) if state.is_basic else hints.bound_of(variable)
    try:
        plan = _build(bound, state)
    except PlanError:
        if state.is_basic or not isinstance(bound, type):
            raise
        plan = _UNTYPED  # a protocol or an abstract class
    if plan is _UNTYPED or isinstance(plan, (ObjectPlan, ModelPlan)):
        return SubclassPlan(get_origin(bound) or bound, plan, plan_of)
    return plan


def _build_type(annotation: Any, state: _BuildState) -> Plan:
    if annotation in (Any, object, inspect.Parameter.empty):
        return ANY
    if annotation in (None, typing.NoReturn, typing.Never):
        return SCALAR_PLANS[type(None)]
    if annotation is typing.LiteralString:
        return SCALAR_PLANS[str]
    if isinstance(annotation, type) and annotation in SCALAR_PLANS:
        return SCALAR_PLANS[annotation]
    if isinstance(annotation, sentinel):
        state.require_level_3(annotation)
        return SentinelPlan(annotation)
    origin = get_origin(annotation) or annotation
    args = get_args(annotation)
    if origin in (Union, types.UnionType):
        return _build_union(annotation, args, state)
    if origin is Literal:
        if any(isinstance(arg, Enum) for arg in args):
            state.require_level_3(annotation)
        return Choice(args)
    if isinstance(origin, type):
        return _build_container(annotation, origin, args, state) or _build_class(
            annotation, origin, state
        )
    if isinstance(annotation, (str, typing.ForwardRef)):
        raise PlanError(
            f"the name {hints.label(annotation)!r} stands for no type here; pass the type"
        )
    raise PlanError(f"{hints.label(annotation)} is not a type that can be stored")


def _build_container(
    annotation: Any, origin: Any, args: tuple[Any, ...], state: _BuildState
) -> Plan | None:
    label = hints.label(annotation)
    if origin in _LISTS:
        items = ListPlan(label, _item(args, state), list, _LISTS[origin])
        items.hooked = origin is cabc.Iterable  # msgspec leaves it to `_read_custom`.
        return items
    if origin in _SETS:
        base, accepted = _SETS[origin]
        return SetPlan(label, _item(args, state), base, accepted)
    if origin in _DICTS:
        key, value = args or (Any, Any)
        if origin is frozendict:
            state.require_level_3(annotation)
        kind = FrozenDictPlan if origin is frozendict else DictPlan
        return _build_dict(kind, label, key, _build(value, state), state)
    if origin is tuple:
        if annotation is tuple or args[-1:] == (Ellipsis,):
            return ListPlan(label, _item(args, state), tuple, (tuple,))
        plan = TuplePlan(label)
        plan.items = tuple(_build(arg, state) for arg in args)
        return plan
    return None


def _item(args: tuple[Any, ...], state: _BuildState) -> Plan:
    return _build(args[0], state) if args else ANY


def _build_dict(
    kind: type[DictPlan], label: str, key: Any, value: Plan, state: _BuildState
) -> Plan:
    plan = _build(key, state)
    if isinstance(plan, AnyPlan) or (isinstance(plan, Scalar) and plan.base is str):
        by_text = kind(label, SCALAR_PLANS[str], None, value)
        by_text.takes_any_text = not plan.constrained
        by_text.untyped_keys = plan if isinstance(plan, AnyPlan) else None
        return by_text
    one_kind = len(plan.kinds - {"int"}) <= 1 and not plan.kinds & {"null", "bool"}
    is_key = isinstance(plan, (Scalar, EnumScalar, Choice)) and plan.native
    if not (one_kind and is_key):
        raise PlanError(f"{label}: a {plan.label} cannot be a key in JSON; use a list of pairs")
    return kind(label, plan, key, value)


def _build_class(annotation: Any, origin: type[Any], state: _BuildState) -> Plan:
    label = hints.label(annotation)
    if annotation in state.open:
        return state.open[annotation]
    if converter := converter_for(origin):
        return converter
    if builtin := plain_class(origin):
        state.require_level_3(annotation)
        encode = str.__str__ if builtin is str else origin.item
        return Converter(origin, encode, origin, SCALAR_PLANS[builtin])
    if issubclass(origin, Enum):
        return _build_enum(label, origin)
    if hints.is_pydantic(origin):
        return _build_model(label, origin, state)
    plan: ObjectPlan | TuplePlan
    if hints.is_named_tuple(origin):
        plan = TuplePlan(label, origin)
    elif issubclass(origin, msgspec.Struct):
        plan = StructPlan(label, origin)
    elif hints.is_typed_dict(origin):
        if not typing.is_typeddict(origin):  # It comes from typing_extensions.
            state.require_level_3(annotation)
        plan = TypedDictPlan(label, origin)
        if (extra := hints.extra_items_of(annotation)) is not typing.NoExtraItems:
            plan = ExtraItemsPlan(label, origin, extra)
    elif hints.is_dataclass(origin) or hints.is_attrs(origin):
        plan = ObjectPlan(label, origin)
    elif hints.is_for_pydantic(origin):
        state.require_level_3(annotation)
        return AdapterPlan(label, annotation, _PATCHER)
    else:
        raise _unsupported(label, origin)
    state.open[annotation] = plan
    try:
        _complete(plan, annotation, state)
    finally:
        del state.open[annotation]
    return plan


def _build_model(label: str, cls: Any, state: _BuildState) -> Plan:
    is_root = getattr(cls, "__pydantic_root_model__", False)
    if not (is_root or (state.is_basic and "root" in cls.model_fields)):
        return ModelPlan(label, cls, None, _PATCHER)
    state.open[cls] = _UNTYPED
    try:
        kinds = _build_checked(cls.model_fields["root"].annotation, state).kinds
    except PlanError:  # Only pydantic can store it.
        kinds = ANY.kinds
    finally:
        del state.open[cls]
    return ModelPlan(label, cls, kinds, _PATCHER)


def _complete(plan: ObjectPlan | TuplePlan, annotation: Any, state: _BuildState) -> None:
    try:
        fields = hints.fields_of(annotation)
    except TypeError as exc:
        raise PlanError(str(exc)) from exc
    plans: list[Plan] = []
    for field in fields:
        try:
            plans.append(_build(field.annotation, state))
        except PlanError as error:
            raise error.at(f".{field.name}") from None
    if isinstance(plan, ExtraItemsPlan):
        plan.extra = _build(plan.extra_hint, state)
    if isinstance(plan, ObjectPlan):
        plan.complete(fields, tuple(plans))
    else:
        plan.items = tuple(plans)
        plan.names = tuple(f.name for f in fields)
        plan.stored_names = names_of(plan.base, plan.names)
        plan.defaults = tuple(f.default for f in fields if not f.required)


def _unsupported(label: str, origin: type[Any]) -> PlanError:
    if origin in _INSTEAD:
        return PlanError(f"{label} cannot be stored; annotate {_INSTEAD[origin]}")
    if issubclass(origin, BaseException):
        return PlanError(f"{label} is an exception; raise it instead of returning it")
    if is_context(origin):
        return PlanError(f"it is {CONTEXT_REFUSAL}")
    return PlanError(
        f"{label} cannot be stored; use a dataclass, a msgspec Struct, a pydantic model "
        "or plain data, or tell Fusee how to store it with fusee.register_type"
    )


# ---------------------------------------------------------------- unions


def _build_union(annotation: Any, args: tuple[Any, ...], state: _BuildState) -> Plan:
    label = hints.label(annotation)
    members: list[Plan] = []
    for arg in args:
        plan = _build(arg, state)
        if isinstance(plan, AnyPlan):
            return plan
        members.extend(plan.members if isinstance(plan, UnionPlan) else (plan,))
    members = list(dict.fromkeys(members))
    union = UnionPlan(label, members)
    state.unions.append(union)
    return union


def _check_union(union: UnionPlan, *, is_basic: bool) -> None:
    members = [m.base_plan if isinstance(m, SubclassPlan) else m for m in union.members]
    for one, other in combinations(members, 2):
        if _differ_in_shape(one, other):
            continue
        if is_basic:
            raise PlanError(f"{union.label} {NOT_A_BASIC_TYPE}")
        if not _differ_in_literals(one, other):
            raise PlanError(
                f"{union.label} is ambiguous: {one.label} and {other.label} look alike in JSON; "
                "use classes that have a Literal field with different values"
            )


def _differ_in_shape(one: Plan, other: Plan) -> bool:
    common = one.kinds & other.kinds
    if common == INT and (isinstance(one, FloatScalar) or isinstance(other, FloatScalar)):
        return True  # floats are always written with a point or exponent
    if not common:
        return True
    if isinstance(one, SentinelPlan) and isinstance(other, SentinelPlan):
        return one.label != other.label
    if isinstance(one, StructPlan) and isinstance(other, StructPlan):
        a, b = one.config, other.config
        if a.tag is not None and b.tag is not None and a.tag_field == b.tag_field:
            return bool(a.tag != b.tag)
    classes = (ObjectPlan, ModelPlan)
    if common == OBJECT and isinstance(one, classes) and isinstance(other, classes):
        return bool(one.required - other.keys) and bool(other.required - one.keys)
    return False


def _differ_in_literals(one: Plan, other: Plan) -> bool:
    if isinstance(one, Choice):
        return _reads_alike(one, other)
    if isinstance(other, Choice):
        return _reads_alike(other, one)
    classes = (ObjectPlan, ModelPlan)
    if (
        one.kinds & other.kinds == OBJECT
        and isinstance(one, classes)
        and isinstance(other, classes)
    ):
        theirs = other.literals
        return any(key in theirs and not ours & theirs[key] for key, ours in one.literals.items())
    return False


def _reads_alike(choice: Choice, other: Plan) -> bool:
    """Return whether `other` reads each value of a Literal as that same value, or not at all."""
    for value, written in zip(choice.values, choice.written, strict=True):
        try:
            read = other.lift(written)
        except PlanError:
            continue
        if type(read) is not type(value) or read != value:
            return False
    return True


# ---------------------------------------------------------------- enums


def _build_enum(label: str, cls: type[Enum]) -> Plan:
    kinds = {class_of(member.value) for member in cls}
    if not kinds:
        raise PlanError(f"enum {label} has no members")
    if kinds in ({str}, {int}):
        return EnumScalar(cls)
    return MixedEnum(label, cls)


class MixedEnum(EnumScalar):
    """An Enum that msgspec cannot read. Its values are written as if without annotation."""

    __slots__ = ("by_value",)

    def __init__(self, label: str, base: type[Enum]) -> None:
        self.base = base
        self.is_numbered = any(map(is_numbered, base))
        self.by_value: dict[bytes, Enum] = {}
        kinds: set[str] = set()
        for member in base:
            try:
                lowered = self._value_of(member)
            except PlanError as error:
                raise PlanError(f"enum {label} cannot be stored: {error}") from None
            kinds.add(kind_of(lowered))
            self.by_value[write(lowered)] = member
        Plan.__init__(self, label, frozenset(kinds), native=False)

    def lower(self, value: Any) -> Any:
        if not isinstance(value, self.base):
            raise self.mismatch(value)
        return with_member(self._value_of(value), value)

    @staticmethod
    def _value_of(value: Enum) -> Any:
        # The JSON only identifies the member, so it is the same at every format level.
        return call_at_level(INITIAL_LEVEL, ANY.lower, value.value)

    def lift(self, raw: Any) -> Any:
        raw, name = stored_member(raw)
        if name is not None:
            return member_named(self.base, name)
        try:
            return self.by_value[write(raw)]
        except KeyError:
            raise PlanError(f"{raw!r:.80} is not a value of enum {self.label}") from None
