"""Details that keep a value's meaning when a deploy renumbers an enum or moves a field (PV-10).

JSON has only an enum's number, and only the positions of a named tuple. From format level 9 on, the
writer adds the names as details, and the reader follows those:

    {"$fusee": ["exact", 2, {"member": "DENIED"}]}
    {"$fusee": ["exact", [48.1, 11.6], {"names": "lat lon"}]}

The classes of the standard library and of Fusee keep their layouts, so they get no such details.
"""

import sys
from collections.abc import Collection, Iterable, Sequence
from enum import Enum, Flag
from typing import Any, Final

from fusee.base.run_rules import WRITER
from fusee.values.codec.exact import KEY, MEMBER, NAMES, split_details, with_details
from fusee.values.codec.plan import PlanError, class_of

_STABLE_PACKAGES: Final = sys.stdlib_module_names | {"fusee"}


def may_change(cls: type) -> bool:
    """Return whether a deploy may change the layout of a class."""
    return cls.__module__.partition(".")[0] not in _STABLE_PACKAGES


# ---------------------------------------------------------------- enums


def is_numbered(value: Any) -> bool:
    """Return whether a value is an enum's member whose number may pass to another member."""
    return isinstance(value, Enum) and type(value._value_) is int and may_change(type(value))


def member_name(value: Any) -> str | None:
    """Return the name to store for a member, or None if it needs none or has none."""
    if not (is_numbered(value) and WRITER.rules.stores_layouts):
        return None
    name: str | None = value._name_
    known = class_of(value).__members__
    is_named = name is not None and (name in known or known.keys() >= set(name.split("|")))
    return name if is_named else None


def with_member(lowered: Any, value: Any) -> Any:
    """Return a lowered member with its name, if it needs that."""
    name = member_name(value)
    return lowered if name is None else with_details(lowered, {MEMBER: name})


def named(plain: Any, name: str) -> Any:
    """Return the JSON of a member for a reader, whatever the caller's format level."""
    return {KEY: ["exact", plain, {MEMBER: name}]}


def stored_member(raw: Any) -> tuple[Any, str | None]:
    """Return the plain form of decoded JSON, and the name of its member if it has one."""
    plain, details = split_details(raw)
    return (plain, str(details[MEMBER])) if details and MEMBER in details else (raw, None)


def member_named(cls: type[Enum], name: str) -> Any:
    """Return a member or a combination of flags. Raises `PlanError` if it is gone.

    The stored number is no substitute: a removal may have passed it on to the next member.
    """
    known = cls.__members__
    parts = name.split("|") if issubclass(cls, Flag) and name not in known else [name]
    if missing := [part for part in parts if part not in known]:
        raise PlanError(
            f"enum {cls.__qualname__} no longer has the stored member {missing[0]:.80}; add it"
            " again, or as an alias if you have renamed it"
        )
    member: Any = known[parts[0]]
    for part in parts[1:]:
        member |= known[part]
    return member


# ---------------------------------------------------------------- positional fields


def names_of(cls: type, fields: Iterable[str]) -> str:
    """Return the detail for a class that stores its fields by position; "" if it needs none."""
    return " ".join(fields) if may_change(cls) else ""


def with_names(lowered: Any, names: str) -> Any:
    """Return a lowered array with the names of its fields, beside any other details."""
    if not (names and WRITER.rules.stores_layouts):
        return lowered
    plain, details = split_details(lowered)
    return with_details(plain, {NAMES: names, **(details or {})})


def stored_names(raw: Any) -> list[str]:
    """Return the names with which an array was stored, if any."""
    return str((split_details(raw)[1] or {}).get(NAMES, "")).split()


def has_moved(stored: Sequence[str], fields: Sequence[str]) -> bool:
    """Return whether a stored field is at another position today. A renamed one has not moved."""
    return any(name in fields and fields.index(name) != at for at, name in enumerate(stored))


def by_stored_name(
    label: str, stored: Sequence[str], fields: Collection[str], items: Sequence[Any]
) -> dict[str, Any]:
    """Return the items of an array whose fields have moved. Raises `PlanError` at a loss."""
    if len(stored) != len(items):
        raise PlanError(f"the stored names of {label} do not match its items")
    dropped = [name for name in stored if name not in fields]
    added = [name for name in fields if name not in stored]
    if dropped and added:
        raise PlanError(
            f"the fields of {label} have moved, and the stored {dropped[0]!r:.80} may have become"
            f" {added[0]!r}; keep its old name until such runs have ended"
        )
    return dict(zip(stored, items, strict=True))
