"""The plan of values without annotation: plain JSON, and a tag for each type that JSON lacks.

    {"$fusee": ["decimal", "1.10"]}      a tag is an object with this one key
    {"$fusee": ["dict", {"$fusee": 1}]}  a user's dict that has the key itself

A dict with the key "$fusee" is always written in the second form, so user data cannot be mistaken
for a tag. A payload without the text `"$fusee"` has no tag, and msgspec reads it alone.

A class is written by name, and is read only if it is registered: the annotations of a workflow
mention it, or `register_type` was called for it. Stored bytes cannot select any other class.
"""

import math
from collections.abc import Callable
from contextvars import ContextVar
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from operator import is_
from pathlib import Path, PurePosixPath, PureWindowsPath
from typing import Any
from uuid import UUID

from fusee.base.run_rules import WRITER
from fusee.values.codec import sentinels
from fusee.values.codec.containers import lift_keys, plain_dict, with_keys
from fusee.values.codec.converters import SAFE_STRINGS
from fusee.values.codec.equivalents import containers_for, is_converting
from fusee.values.codec.exact import FROZEN, KEY, SENTINEL, Details, split_details, with_details
from fusee.values.codec.losses import report_untyped_subclass
from fusee.values.codec.plan import (
    SCALARS,
    Plan,
    PlanError,
    class_name,
    class_of,
    describe,
    frozen,
    usual_fix,
)
from fusee.values.codec.scalars import (
    IP_CLASSES,
    SCALAR_PLANS,
    as_array,
    as_builtin,
    check_no_attributes,
    write,
)
from fusee.values.main_module import find_recorded

__all__ = ["ALL_KINDS", "ANY", "EXACT_ANY", "KEY", "AnyPlan", "error_plan", "register_class"]

ALL_KINDS: frozenset[str] = frozenset(("null", "bool", "int", "float", "str", "array", "object"))
_SCALAR_NAMES: dict[type, str] = {
    bytes: "bytes",
    bytearray: "bytearray",
    Decimal: "decimal",
    UUID: "uuid",
    datetime: "datetime",
    date: "date",
    time: "time",
    timedelta: "timedelta",
    PurePosixPath: "posixpath",
    PureWindowsPath: "windowspath",
    type(Path()): "path",
    **{cls: cls.__name__.lower() for cls in IP_CLASSES},
}
_ARRAY_NAMES: dict[type, str] = {tuple: "tuple", set: "set", frozenset: "frozenset"}
_CONTAINERS = frozenset((list, dict))

_known: dict[str, Plan] = {}
error_plan: ContextVar[Plan | None] = ContextVar("fusee.error_plan", default=None)
"""The plan of exceptions, where they are allowed; see `caught_errors`."""


def register_class(cls: type, plan: Plan) -> None:
    """Allow instances of `cls` in values without annotation."""
    _known[class_name(cls)] = plan


def known_plan(value: Any) -> Plan | None:
    """Return the plan with which an object is stored without annotation, if its class is known."""
    plan = _known.get(class_name(class_of(value)))
    return plan if plan is not None and plan.accepts(value) else None


class AnyPlan(Plan):
    """A value without annotation."""

    __slots__ = ("_is_exact",)

    def __init__(self, *, is_exact: bool = False) -> None:
        super().__init__("Any", ALL_KINDS, SCALARS)
        self._is_exact = is_exact
        self.open = True

    def accepts(self, value: Any) -> bool:
        return True

    def lower(self, value: Any) -> Any:
        cls: type[Any] = type(value)  # pyright: ignore[reportUnknownVariableType]
        if cls in SCALARS:
            return value
        if cls is float:
            return value if math.isfinite(value) else SCALAR_PLANS[float].lower(value)
        if cls is dict:
            return self._lower_dict(value)
        if cls is list:
            if {*map(type, value)} <= SCALARS:
                return value
            out = self._lower_items(value)
            return value if all(map(is_, out, value)) else out
        if cls in _SCALAR_NAMES:
            return {KEY: (_SCALAR_NAMES[cls], SCALAR_PLANS[cls].lower(value))}
        if cls in _ARRAY_NAMES:
            items = self._lower_items(value)
            if cls is not tuple:
                items.sort(key=write)
            return {KEY: (_ARRAY_NAMES[cls], items)}
        if cls is frozendict and WRITER.rules.stores_newer_values:
            plain, details = split_details(self._lower_dict(dict(value)))
            return with_details(plain, {**(details or {}), FROZEN: True})
        if cls is sentinel and WRITER.rules.stores_newer_values:
            return sentinels.lower_untyped(value)
        return self._lower_object(value)

    def _lower_items(self, value: Any) -> list[Any]:
        out: list[Any] = []
        try:
            for item in value:
                out.append(self.lower(item))  # noqa: PERF401 - the length names the item
        except PlanError as error:
            raise error.at(f"[{len(out)}]") from None
        return out

    def _lower_dict(self, value: dict[Any, Any]) -> Any:
        has_other_keys = value and {*map(type, value)} != {str}
        if has_other_keys and (self._is_exact or not WRITER.rules.stores_ordinary_values):
            key = next(key for key in value if type(key) is not str)
            raise PlanError(
                f"the key {key!r:.80} is not a str; annotate the keys' type, "
                f"for example dict[{type(key).__name__}, ...], or convert the keys"
            )
        if not {*map(type, value.values())} <= SCALARS:
            out: dict[str, Any] = {}
            for key, item in value.items():
                try:
                    out[key] = self.lower(item)
                except PlanError as error:
                    raise error.at(f"[{key!r:.80}]") from None
            value = out
        if has_other_keys:
            return with_keys(self, value, [*value.values()])
        return {KEY: ("dict", value)} if KEY in value else value

    def _lower_object(self, value: Any) -> Any:
        name = class_name(class_of(value))
        if (plan := known_plan(value)) is None:
            if (builtin := as_builtin(value)) is not value:
                return self.lower(builtin)
            if name in SAFE_STRINGS and WRITER.rules.stores_exact_values:
                return SCALAR_PLANS[str].lower(value)
            if not self._is_exact and (lowered := self._lower_as_base(value)) is not None:
                report_untyped_subclass(value)
                return lowered
            if isinstance(value, Exception) and (errors := error_plan.get()):
                return {KEY: ("error", errors.lower(value))}
            fix = usual_fix(value)
            raise PlanError(
                f"it is {fix}"
                if fix
                else f"it is a {describe(value)}, which cannot be read back without an "
                "annotation; annotate the return type, parameter or field"
            )
        return {KEY: ("object", name, plan.lower(value))}

    def _lower_as_base(self, value: Any) -> Any:
        """Lower a value as the builtin that it derives from or stands for; None if it has none."""
        if not (WRITER.rules.stores_ordinary_values or is_converting.get()):
            return None
        for base in class_of(value).__mro__:
            if base in _SCALAR_NAMES or base in (str, int, float):
                lowered = SCALAR_PLANS[base].lower(value)
                return {KEY: (_SCALAR_NAMES[base], lowered)} if base in _SCALAR_NAMES else lowered
            if base is dict:
                return self._lower_dict(plain_dict(self, value))
            if base is list or base in _ARRAY_NAMES:
                check_no_attributes(value, base.__name__)
                return self.lower(base(value))
        other = next(containers_for(value), None) if is_converting.get() else None
        return None if other is None else self.lower(other)

    def lift(self, raw: Any) -> Any:
        plain: Any = raw
        if type(raw) is list:
            return self._lift_items(plain)
        return self._lift_object(plain) if type(raw) is dict else raw

    def _lift_items(self, items: list[Any]) -> list[Any]:
        return [
            (self.lift(item) if item else item.copy()) if type(item) in _CONTAINERS else item
            for item in items
        ]

    def _lift_members(self, members: dict[str, Any]) -> dict[str, Any]:
        return {key: self.lift(item) for key, item in members.items()}

    def _lift_object(self, members: dict[str, Any]) -> Any:
        if KEY not in members:
            return self._lift_members(members)
        plain, details = split_details(members)
        if details is not None:
            return self._lift_exact(members, plain, details)
        tag = as_array(members[KEY], "a tag")
        if len(members) != 1 or len(tag) < 2 or type(tag[0]) is not str:
            raise PlanError(f"an object with the key {KEY!r} is not a tag")
        name, body = tag[0], tag[1]
        if name == "object" and len(tag) == 3:
            return self._lift_class(body, tag[2])
        if name == "dict" and class_of(body) is dict:
            return self._lift_plain(body)
        if name == "error" and (errors := error_plan.get()):
            return errors.lift(body)
        if name in _SCALARS_BY_NAME:
            return SCALAR_PLANS[_SCALARS_BY_NAME[name]].lift(body)
        if name in _ARRAYS_BY_NAME:
            try:
                return _ARRAYS_BY_NAME[name](self._lift_items(as_array(body, f"a {name}")))
            except TypeError as exc:
                raise PlanError(f"a {name} cannot hold these items: {exc}") from None
        raise PlanError(f"the tag {name!r:.80} is not known; a newer version may have written it")

    def _lift_exact(self, raw: Any, plain: Any, details: Details) -> Any:
        if "keys" in details:
            pairs = zip(lift_keys(self, raw), map(self.lift, plain.values()), strict=True)
            return frozen(pairs) if FROZEN in details else dict(pairs)
        if FROZEN in details:
            return frozen(self.lift(plain))
        if SENTINEL in details:
            return sentinels.lift_untyped(str(details[SENTINEL]))
        if "float" in details:
            return SCALAR_PLANS[float].lift(raw)
        # It is a safe string, or was written with an annotation.
        return SCALAR_PLANS[str].lift(raw) if "text" in details else self._lift_plain(plain)

    def _lift_plain(self, plain: Any) -> Any:
        is_object = class_of(plain) is dict
        return self._lift_members(plain) if is_object else self.lift(plain)

    def _lift_class(self, name: Any, body: Any) -> Any:
        plan = find_recorded(name, _known.get) if type(name) is str else None
        if plan is None:
            raise PlanError(
                f"the class {name!r:.80} is not in any annotation of a registered workflow or "
                "message; annotate the value, or register what uses the class"
            )
        return plan.lift(body)


ANY = AnyPlan()
EXACT_ANY = AnyPlan(is_exact=True)
"""Refuses subclasses, and keys that are not strings, for a caller that has a better way."""

_SCALARS_BY_NAME = {name: cls for cls, name in _SCALAR_NAMES.items()}
_ARRAYS_BY_NAME: dict[str, Callable[[list[Any]], Any]] = {
    name: cls for cls, name in _ARRAY_NAMES.items()
}
