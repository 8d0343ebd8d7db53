"""Give the sets inside a pydantic value the same order in every process.

Aliases and serializers hide which arrays of a dump were sets. So pydantic dumps a copy of the
value, whose sets iterate in the order of their members' JSON.
"""

import copy
from collections import deque
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from operator import is_
from typing import Any

from fusee.values.codec import hints
from fusee.values.codec.plan import SCALARS, class_of
from fusee.values.codec.scalars import write


class _SortedSet(set[Any]):
    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(super().__iter__(), key=_json_of))


class _SortedFrozenSet(frozenset[Any]):
    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(super().__iter__(), key=_json_of))


def with_sorted_sets(value: Any) -> Any:
    """Return an equal value whose sets are sorted. Parts without sets are not copied."""
    try:
        return _sorted(value)
    except RecursionError:  # A serializer may leave out the cycle.
        return value


def _sorted(value: Any) -> Any:
    cls = class_of(value)
    if cls in SCALARS:
        return value
    if cls in (set, frozenset):
        return (_SortedSet if cls is set else _SortedFrozenSet)(map(_sorted, value))
    if cls in (list, tuple, deque) or hints.is_named_tuple(cls):
        items = [_sorted(item) for item in value]
        make: Any = getattr(value, "_make", class_of(value))
        return value if all(map(is_, items, value)) else make(items)
    if issubclass(cls, dict):
        if changed := _changed(value):
            value = copy.copy(value)
            for key, item in changed.items():
                value[key] = item
    elif changed := _changed(_attributes(value, cls)):
        value = copy.copy(value)
        for name, item in changed.items():
            if name in getattr(value, "__dict__", ()):
                value.__dict__[name] = item  # The descriptors of a row would note a change.
            else:
                object.__setattr__(value, name, item)
    return value


def _attributes(value: Any, cls: Any) -> dict[str, Any]:
    """Return the attributes of a model or a dataclass that pydantic dumps."""
    if hints.is_pydantic(cls):
        found = {n: value.__dict__.get(n) for n, f in cls.model_fields.items() if not f.exclude}
        return found | {"__pydantic_extra__": getattr(value, "__pydantic_extra__", None)}
    return {name: getattr(value, name, None) for name in getattr(cls, "__dataclass_fields__", ())}


def _changed(members: dict[Any, Any]) -> dict[Any, Any]:
    return {key: new for key, old in members.items() if (new := _sorted(old)) is not old}


def _json_of(member: Any) -> bytes:
    if type(member) in SCALARS:
        return write(member)
    try:
        return write(_serializer().to_python(member, mode="json", round_trip=True, warnings=False))
    except ValueError:  # Only the serializer of its field can write it.
        return ascii(member).encode()


@cache
def _serializer() -> Any:
    return import_module("pydantic_core").SchemaSerializer({"type": "any"})
