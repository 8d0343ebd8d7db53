"""The keys of a model's patch that keep the meaning of enums and named tuples in it (PV-10).

Pydantic reads numbers and positions by today's classes. The patch then corrects its copy:

    member   the name of an enum's member
    names    the fields of a named tuple, in their stored order
    members  for a set, the keys of a dict, or a field under `use_enum_values`: the number and the
             name of each member in it, and None and the fields of each named tuple

What a patch cannot correct raises `PlanError`, so that no run goes on with another value.
"""

import dataclasses
from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import Enum
from typing import Any, Literal, get_args, get_origin

from fusee.base.run_rules import WRITER
from fusee.values.codec import hints
from fusee.values.codec.exact import MEMBER, MEMBERS, NAMES
from fusee.values.codec.layouts import has_moved, member_name, member_named, names_of
from fusee.values.codec.plan import PlanError, class_of, frozen

_Patch = dict[str, Any]
_Listed = list[tuple[int | None, str]]
_CONTAINERS = (list, tuple, set, frozenset)


# ---------------------------------------------------------------- writing


def member_patch(value: Any) -> _Patch:
    """Return the patch of a value that has come back unchanged."""
    name = member_name(value)
    return {} if name is None else {MEMBER: name}


def names_patch(value: Any) -> _Patch:
    """Return what the patch of a sequence needs beside those of its items."""
    names = _names(value) if WRITER.rules.stores_layouts else ""
    return {NAMES: names} if names else {}


def members_patch(items: Iterable[Any]) -> _Patch:
    """Return the patch of a set's items or a dict's keys, which cannot be changed in place."""
    listed: set[tuple[int | None, str]] = set()
    for part in _parts(items) if WRITER.rules.stores_layouts else ():
        if name := member_name(part):
            listed.add((part._value_, name))
        elif names := _names(part):
            listed.add((None, names))
    return {MEMBERS: sorted(listed, key=repr)} if listed else {}


def numbers_patch(hint: Any, value: Any) -> _Patch:
    """Return the patch of a field in which pydantic has replaced the members by their values."""
    members: list[Enum] = []
    for cls in _enums_in(hint):
        for number in {part for part in _parts([value]) if type(part) is int}:
            with suppress(ValueError):
                members.append(cls(number))
    return members_patch(members)


def _names(value: Any) -> str:
    cls = class_of(value)
    return names_of(cls, cls._fields) if hints.is_named_tuple(cls) else ""


def _parts(values: Iterable[Any]) -> Iterator[Any]:
    """Yield the values, and all that they contain."""
    for value in values:
        yield value
        cls = class_of(value)
        if issubclass(cls, _CONTAINERS):
            yield from _parts(value)
        elif issubclass(cls, (dict, frozendict)):
            yield from _parts(value.items())
        elif hints.is_pydantic(cls):
            yield from _parts(value.__dict__.values())
        elif hints.is_dataclass(cls):
            yield from _parts(getattr(value, one.name) for one in dataclasses.fields(value))


def _enums_in(hint: Any, depth: int = 8) -> Iterator[type[Enum]]:
    """Yield the enums of an annotation. `depth` ends an alias that refers to itself."""
    if isinstance(hint, Enum):
        yield type(hint)
    elif isinstance(hint, type) and issubclass(hint, Enum):
        yield hint
    elif depth:
        inner = hints.unwrap(hint)
        for one in get_args(hint) if inner is hint else (inner,):
            yield from _enums_in(one, depth - 1)


# ---------------------------------------------------------------- reading


def apply_member(copy: Any, name: str) -> Any:
    """Return the stored member. A field that is no longer an enum keeps its number."""
    return member_named(type(copy), name) if isinstance(copy, Enum) else copy


def check_literal(hint: Any, value: Any) -> None:
    """Refuse a member that a field excludes: its old number has selected another class."""
    if get_origin(hint) is Literal and not any(value is one for one in get_args(hint)):
        raise _moved(f"the number of {value!r}")


def apply_names(copy: Any, names: str) -> Any:
    """Return a named tuple in today's order, if pydantic has read each item as the right type."""
    cls, stored = class_of(copy), names.split()
    if not (hints.is_named_tuple(cls) and has_moved(stored, cls._fields)):
        return copy
    types = [hints.attribute_hint(cls, name) for name in stored]
    is_shuffled = sorted(stored) == sorted(cls._fields)
    if not (is_shuffled and types == [hints.attribute_hint(cls, name) for name in cls._fields]):
        raise _moved(f"the order of the fields of {cls.__qualname__}")
    return cls._make(copy[stored.index(name)] for name in cls._fields)


def apply_members(copy: Any, listed: _Listed) -> Any:
    """Return a set or a dict with the stored members as its items or keys."""
    cls = class_of(copy)
    if not issubclass(cls, (set, frozenset, dict, frozendict)):
        for part in _parts([copy]):  # A deploy has changed the annotation too.
            _check(part, listed)
        return copy
    items = [_translated(item, listed) for item in copy]
    if all(item is old for item, old in zip(items, copy, strict=True)):
        return copy
    if issubclass(cls, (set, frozenset)):
        return class_of(copy)(items)
    pairs = list(zip(items, copy.values(), strict=True))
    if cls is frozendict:
        return frozen(pairs)
    copy.clear()  # A `defaultdict` keeps its factory.
    for key, item in pairs:
        copy[key] = item
    return copy


def apply_numbers(hint: Any, copy: Any, listed: _Listed) -> Any:
    """Return the value of a field that has the numbers of the stored members."""
    enums = set(_enums_in(hint))
    for number, name in listed if enums else ():
        known = [cls for cls in enums if name.partition("|")[0] in cls.__members__] or [*enums]
        today = {member_named(cls, name)._value_ for cls in known}
        if number not in today:
            if type(copy) is int and len(enums) == 1 and get_origin(hint) is not Literal:
                return today.pop()
            raise _moved(f"the number of the member {name:.80}")
    return copy


def _translated(item: Any, listed: _Listed) -> Any:
    if isinstance(item, Enum):
        names = [name for number, name in listed if number == item._value_ and number is not None]
        if len(names) == 1:
            return member_named(type(item), names[0])
    for part in _parts([item]):
        _check(part, listed)
    return item


def _check(part: Any, listed: _Listed) -> None:
    if isinstance(part, Enum) and type(part._value_) is int:
        names = [name for number, name in listed if number == part._value_]
        known = type(part).__members__
        if names and not any(name == part._name_ or known.get(name) is part for name in names):
            raise _moved(f"the numbers of enum {type(part).__qualname__}")
    elif fields := _names(part):
        stored = [name for number, name in listed if number is None]
        if fields not in stored and any(has_moved(one.split(), fields.split()) for one in stored):
            raise _moved(f"the order of the fields of {type(part).__qualname__}")


def _moved(what: str) -> PlanError:
    return PlanError(
        f"a deploy has changed {what}, and pydantic has read the stored value as another one; undo"
        " that change until such runs have ended"
    )
