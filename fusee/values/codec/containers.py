"""The plans of lists, sets, tuples, dicts and unions.

The common case runs no Python code per item: one comparison of the set of item types with `plain`
covers them all. A container whose items need no conversion is passed to msgspec without a copy.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from operator import is_
from typing import Any, cast

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec.equivalents import is_converting
from fusee.values.codec.exact import KEY, MEMBERS, plain_tree, split_details, with_details
from fusee.values.codec.layouts import (
    by_stored_name,
    has_moved,
    named,
    stored_member,
    stored_names,
    with_names,
)
from fusee.values.codec.plan import Plan, PlanError, TypeMismatch, class_of, describe, frozen
from fusee.values.codec.scalars import (
    NUMBER,
    Choice,
    EnumScalar,
    as_array,
    as_builtin,
    as_object,
    check_no_attributes,
    is_non_finite_text,
    kind_of,
    write,
)

ARRAY: frozenset[str] = frozenset(("array",))
OBJECT: frozenset[str] = frozenset(("object",))
_EQUAL_KEYS = "two keys would become the same text in JSON; use a list of pairs"


def lower_items(item: Plan, values: Iterable[Any]) -> list[Any]:
    """Return the lowered items. An error names the item's index."""
    lower = item.lower
    out: list[Any] = []
    append = out.append
    try:
        for value in values:
            append(lower(value))
    except PlanError as error:
        raise error.at(f"[{len(out)}]") from None
    return out


def lift_items(item: Plan, raw: Any, label: str) -> list[Any]:
    """Return the lifted items of a JSON array. An error names the item's index."""
    out: list[Any] = []
    try:
        for value in as_array(raw, label):
            out.append(item.lift(value))  # noqa: PERF401 - the length names the item
    except PlanError as error:
        raise error.at(f"[{len(out)}]") from None
    return out


class _ItemsPlan(Plan):
    """The base of containers that hold any number of items of one annotation."""

    __slots__ = ("accepted", "base", "item")

    def __init__(self, label: str, item: Plan, base: type, accepted: tuple[type[Any], ...]) -> None:
        super().__init__(label, ARRAY)
        self.item = item
        self.base = base
        self.accepted = accepted

    def children(self) -> tuple[Plan, ...]:
        return (self.item,)

    def accepts(self, value: Any) -> bool:
        return isinstance(value, self.accepted)

    def _checked(self, value: Any) -> Any:
        items: Any = value if isinstance(value, self.accepted) else self.converted(value)
        check_no_attributes(value, self.label)
        return items


class ListPlan(_ItemsPlan):
    """A list, or a tuple of any length."""

    __slots__ = ()

    def lower(self, value: Any) -> Any:
        if type(value) not in self.accepted:
            value = self._checked(value)
        if {*map(type, value)} <= self.item.plain:
            return value
        out = lower_items(self.item, value)
        return value if all(map(is_, out, value)) else out

    def lift(self, raw: Any) -> Any:
        items = lift_items(self.item, raw, self.label)
        return items if self.base is list else self.base(items)


class SetPlan(_ItemsPlan):
    """A set or frozenset, written in the order of its items' encodings."""

    __slots__ = ()

    def lower(self, value: Any) -> Any:
        if type(value) not in self.accepted:
            value = self._checked(value)
        items = list(value)
        if not {*map(type, items)} <= self.item.plain:
            try:
                items = [self.item.lower(one) for one in items]
            except PlanError as error:
                raise error.at("{}") from None
        items.sort(key=write)
        return items

    def lift(self, raw: Any) -> Any:
        items = lift_items(self.item, raw, self.label)
        try:
            return self.base(items)
        except TypeError as exc:
            raise PlanError(f"{self.label} cannot hold these items: {exc}") from None


class TuplePlan(Plan):
    """A tuple of fixed length, or a NamedTuple, whose missing last items take their defaults."""

    __slots__ = ("base", "defaults", "items", "names", "stored_names")

    def __init__(
        self,
        label: str,
        base: Any = tuple,
        names: tuple[str, ...] = (),
        defaults: tuple[Any, ...] = (),
    ) -> None:
        super().__init__(label, ARRAY)
        self.base = base
        self.names = names
        self.stored_names = ""
        """The detail that names the fields, if the class needs it (PV-10)."""
        self.defaults = defaults
        self.items: tuple[Plan, ...] = ()

    def children(self) -> tuple[Plan, ...]:
        return self.items

    def accepts(self, value: Any) -> bool:
        if self.base is tuple:
            return isinstance(value, tuple)
        return type(value) is self.base

    def _step(self, index: int) -> str:
        return f".{self.names[index]}" if self.names else f"[{index}]"

    def lower(self, value: Any) -> Any:
        if not self.accepts(value):
            value = self.converted(value)
        check_no_attributes(value, self.label, kept=self.base)
        if len(value) != len(self.items):
            raise TypeMismatch(f"expected {self.label}, got a tuple of {len(value)}")
        out: list[Any] = []
        for plan, item in zip(self.items, value, strict=True):
            try:
                out.append(item if type(item) in plan.plain else plan.lower(item))
            except PlanError as error:
                raise error.at(self._step(len(out))) from None
        return with_names(value if all(map(is_, out, value)) else out, self.stored_names)

    def _lift_by_name(self, stored: list[str], items: list[Any]) -> Any:
        members = by_stored_name(self.label, stored, self.names, items)
        values: dict[str, Any] = dict(self.base._field_defaults)
        for name, plan in zip(self.names, self.items, strict=True):
            if name in members:
                try:
                    values[name] = plan.lift(members[name])
                except PlanError as error:
                    raise error.at(f".{name}") from None
            elif name not in values:
                raise PlanError(f"{self.label} lacks the required field {name!r}")
        return self.base._make(values[name] for name in self.names)

    def lift(self, raw: Any) -> Any:
        items = as_array(raw, self.label)
        if items is not raw and has_moved(stored := stored_names(raw), self.names):
            return self._lift_by_name(stored, items)
        least = len(self.items) - len(self.defaults)
        # NamedTuples may have grown or shrunk at the end; plain tuples must match.
        if len(items) < least or not (self.names or len(items) == least):
            raise TypeMismatch(f"expected {self.label}, got an array of {len(items)}")
        out: list[Any] = []
        for plan, item in zip(self.items, items, strict=False):
            try:
                out.append(plan.lift(item))
            except PlanError as error:
                raise error.at(self._step(len(out))) from None
        out.extend(self.defaults[len(out) - least :])
        return tuple(out) if self.base is tuple else self.base._make(out)


def plain_dict(plan: Plan, value: Any) -> dict[Any, Any]:
    """Return the dict that a `frozendict` or a subclass of dict stands for. Raises `PlanError`."""
    if class_of(value) is frozendict and WRITER.rules.stores_newer_values:
        return dict(value)
    if not isinstance(value, dict):
        return cast("dict[Any, Any]", plan.converted(value))
    members = cast("dict[Any, Any]", value)
    if not WRITER.rules.stores_exact_values:
        return members
    check_no_attributes(members, "dict")
    # msgspec reads the underlying dict, which has neither an OrderedDict's order nor overrides.
    plain = dict(members.items())
    if not dict[Any, Any].__eq__(plain, members):
        raise PlanError(
            f"a {describe(value)} holds more than its items; convert it to a dict first"
        )
    return plain


def with_keys(plan: Plan, keys: Iterable[Any], lowered_values: list[Any]) -> Any:
    """Return a dict whose keys have no annotation: as JSON has it, and with the keys as details."""
    lowered = [plan.lower(key) for key in keys]
    plain = dict(zip(map(_key_text, lowered), lowered_values, strict=True))
    if len(plain) < len(lowered):
        raise PlanError(_EQUAL_KEYS)
    return with_details(plain, {"keys": lowered})


def _key_text(lowered: Any) -> str:
    plain = plain_tree(msgspec.json.decode(write(lowered)))
    if kind_of(plain) == "object" and KEY in plain:
        plain = plain[KEY][-1]
    return plain if isinstance(plain, str) else write(plain).decode()


def lift_keys(plan: Plan, raw: Any) -> list[Any]:
    """Return the keys of a JSON object, which `with_keys` may have written."""
    members, details = as_object(raw, "a dict"), split_details(raw)[1] or {}
    keys = lift_items(plan, details.get("keys", [*members]), "the keys of a dict")
    if len(keys) != len(members):
        raise PlanError("the stored keys of a dict do not match its items")
    return keys


class DictPlan(Plan):
    """A dict. JSON keys are strings, and the annotation converts them to ints, enums or dates."""

    __slots__ = ("key", "key_type", "takes_any_text", "untyped_keys", "value")

    def __init__(self, label: str, key: Plan, key_type: Any, value: Plan) -> None:
        super().__init__(label, OBJECT)
        self.key = key
        self.key_type = key_type
        """The type that msgspec converts keys to; None if they are strings."""
        self.takes_any_text = False
        """Whether the keys are strings without a constraint, which only msgspec would check."""
        self.untyped_keys: Plan | None = None
        """If the keys have no annotation: the plan of those that are not strings."""
        self.value = value
        if isinstance(key, Choice) and "int" in key.kinds:  # msgspec reads the key "2" as a number.
            texts = (text for text in key.values if type(text) is str)
            self.native = not any(text.lstrip("-")[:1].isdigit() for text in texts)

    def children(self) -> tuple[Plan, ...]:
        return (self.key, self.value)

    def accepts(self, value: Any) -> bool:
        return isinstance(value, Mapping)

    def lower(self, value: Any) -> Any:
        members: dict[Any, Any] = value
        if type(value) is not dict:
            members = plain_dict(self, value)
        keys: Iterable[Any] = members
        if not {*map(type, members)} <= self.key.plain:
            try:
                keys = [self._lower_key(key) for key in members]
            except PlanError:
                if self.untyped_keys is None or not WRITER.rules.stores_ordinary_values:
                    raise
                return with_keys(self.untyped_keys, members, self._lower_values(members))
        values: Iterable[Any] = members.values()
        if not {*map(type, values)} <= self.value.plain:
            values = self._lower_values(members)
        elif keys is members and KEY not in members:
            return members
        out = dict(zip(keys, values, strict=True))
        if len(out) < len(members):
            raise PlanError(_EQUAL_KEYS)
        is_numbered = isinstance(self.key, (Choice, EnumScalar)) and self.key.is_numbered
        if is_numbered and any(names := [stored_member(self.key.lower(k))[1] for k in members]):
            return with_details(out, {MEMBERS: names})
        # A user's dict that looks like a tag is wrapped in one, which the reader takes off.
        return out if split_details(out)[1] is None else with_details(out, {})

    def _lower_key(self, key: Any) -> Any:
        try:
            if self.untyped_keys is not None and not isinstance(key, str):
                raise self.key.mismatch(key)  # Such a key keeps its type.
            if self.key_type is None and type(key) is int and is_converting.get():
                return str(key)
            lowered = stored_member(self.key.lower(key))[0]
        except PlanError as error:
            error.text = (
                f"the key {key!r:.80} does not fit {self.label}; annotate the keys' type, "
                "for example dict[int, ...], or convert them to str"
            )
            raise error from None
        if kind_of(lowered) == "float":
            return split_details(lowered)[0]
        if split_details(lowered)[1] is not None:
            raise PlanError(
                f"the key {key!r:.80} would lose its time zone or its class; convert the keys to "
                "UTC or to plain values, or use a list of pairs"
            )
        if not self.native and self._lift_choice(str(key)) != key:
            raise PlanError(f"the key {key!r:.80} would come back as an int; use a list of pairs")
        return lowered

    def _lower_values(self, value: dict[Any, Any]) -> list[Any]:
        out: list[Any] = []
        lower = self.value.lower
        for key, item in value.items():
            try:
                out.append(lower(item))
            except PlanError as error:
                raise error.at(f"[{key!r:.80}]") from None
        return out

    def lift(self, raw: Any) -> Any:
        members = as_object(raw, self.label)
        out: dict[Any, Any] = {}
        keys = self._lift_keys(members, (split_details(raw)[1] or {}).get(MEMBERS))
        if members is not raw and self.untyped_keys is not None:
            keys = lift_keys(self.untyped_keys, raw)
        for key, item in zip(keys, members.values(), strict=False):
            try:
                out[key] = self.value.lift(item)
            except PlanError as error:
                raise error.at(f"[{key!r:.80}]") from None
        return out

    def _lift_keys(self, members: dict[str, Any], names: Any) -> Iterable[Any]:
        if self.key_type is None:
            return members
        if isinstance(self.key, (Choice, EnumScalar)):
            if names is None or not self.key.is_numbered:
                return map(self._lift_choice, members)
            if class_of(names) is not list or len(names) != len(members):
                raise PlanError("the stored keys of a dict do not match its items")
            return (
                self._lift_choice(text) if name is None else self.key.lift(named(text, name))
                for text, name in zip(members, names, strict=True)
            )
        wanted = dict[self.key_type, None]  # type: ignore[name-defined]
        keys: Iterable[Any]
        try:
            keys = msgspec.convert(dict.fromkeys(members), wanted, str_keys=True)
        except msgspec.ValidationError as exc:
            raise PlanError(f"a key does not fit {self.label}: {exc}") from None
        return keys

    def _lift_choice(self, text: str) -> Any:
        with suppress(ValueError, PlanError):
            if str(int(text)) == text:
                return self.key.lift(int(text))
        return self.key.lift(text)


class FrozenDictPlan(DictPlan):
    """A `frozendict`, which is written like a dict."""

    __slots__ = ()

    def lower(self, value: Any) -> Any:
        if class_of(value) is frozendict:
            return super().lower(dict(value))
        if not is_converting.get():
            raise self.mismatch(value)
        return super().lower(value)

    def lift(self, raw: Any) -> Any:
        return frozen(super().lift(raw))


class UnionPlan(Plan):
    """A union, whose members differ in their kind of JSON, their tag or their fields."""

    __slots__ = ("by_kind", "members")

    def __init__(self, label: str, members: Sequence[Plan]) -> None:
        super().__init__(label, frozenset[str]().union(*(m.kinds for m in members)))
        # Try `int` before `float`, which also accepts an int. The extra items of a TypedDict may
        # have the required keys of another class.
        self.members = tuple(
            sorted(members, key=lambda m: (m.kinds == NUMBER, not hasattr(m, "extra_hint")))
        )
        self.plain = frozenset[type]().union(*(m.plain for m in self.members))
        readers = {kind: [m for m in self.members if kind in m.kinds] for kind in self.kinds}
        self.by_kind = {kind: (plans[:-1], plans[-1]) for kind, plans in readers.items()}
        """For each kind of JSON, the members that may read it. The last one's error is raised."""

    def children(self) -> tuple[Plan, ...]:
        return self.members

    def accepts(self, value: Any) -> bool:
        return any(m.accepts(value) for m in self.members)

    def lower(self, value: Any) -> Any:
        if type(value) in self.plain:
            return value
        for member in self.members:
            if member.accepts(value):
                return member.lower(value)
        if (builtin := as_builtin(value)) is not value:
            return self.lower(builtin)
        objects = [member for member in self.members if member.kinds == OBJECT]
        if isinstance(value, dict) and len(objects) == 1:
            return objects[0].lower(value)  # Its error names the key that does not fit.
        return self.lower(self.converted(value))

    def lift(self, raw: Any) -> Any:
        kind, plain = kind_of(raw), split_details(raw)[0]
        if kind not in self.by_kind and "float" in self.by_kind and is_non_finite_text(plain):
            kind = "float"
        if kind not in self.by_kind:
            raise TypeMismatch(f"expected {self.label}, got {kind}")
        others, last = self.by_kind[kind]
        for member in others:
            if not member.cannot_lift(plain):
                with suppress(PlanError):
                    return member.lift(raw)
        return last.lift(raw)
