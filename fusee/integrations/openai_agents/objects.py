"""Takes apart, copies and compares the containers and records that tools work on."""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import copy
import dataclasses
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime, time
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from typing import Any, get_type_hints

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from fusee.integrations.fingerprints import is_record, record_fields

CLASSES_MAX = 256
MISSING = sentinel("MISSING")
_SCALARS = frozenset({str, int, bool, float, bytes, type(None)})


def is_object(value: Any) -> bool:
    """Return whether a value is a container or a record, whose identity matters."""
    if type(value) in _SCALARS or isinstance(value, Enum):
        return False
    return isinstance(value, dict | list | tuple | set | deque) or is_record(value)


def has_fields(value: Any) -> bool:
    """Return whether a value is a record, or a dict whose keys are names."""
    return is_record(value) or (isinstance(value, dict) and all(type(k) is str for k in value))


def fields_of(value: Any) -> Mapping[str, Any]:
    """Return the fields of such a value, and none for any other."""
    if not has_fields(value):
        return {}
    return value if isinstance(value, dict) else record_fields(value)


def parts(value: Any) -> dict[Any, Any]:
    """Return the parts that JSON holds, by name, key or index. Members of a set have no key."""
    if not is_object(value) or isinstance(value, set):
        return {}
    if not is_record(value):
        return dict(value.items() if isinstance(value, dict) else enumerate(value))
    cls: Any = type(value)
    fields = record_fields(value)
    if isinstance(value, BaseModel):
        names = [*cls.model_fields, *(value.model_extra or ())]
    else:
        names = cls.__dataclass_fields__
    return {name: fields[name] for name in names if name in fields and name not in excluded(cls)}


def reachable(value: Any) -> Iterator[Any]:
    """Yield a value and everything within it, once for each path that leads there."""
    yield value
    for item in parts(value).values():
        yield from reachable(item)


def labelled(value: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield each part with its label in the journal, which is a name or a position, and its key."""
    by_name = is_record(value)
    for position, (key, item) in enumerate(parts(value).items()):
        yield key if by_name else str(position), key, item


def fill(target: Any, source: Any, items: dict[Any, Any]) -> Any:
    """Give `target` these parts and the other contents of `source`. Returns it, or a new tuple."""
    if is_record(target):
        for name, item in (dict.fromkeys(parts(target), MISSING) | items).items():
            set_field(target, name, item)
        if isinstance(target, BaseModel):
            mark_set(target, source.model_fields_set)
    elif isinstance(target, tuple):
        return tuple.__new__(type(target), items.values())
    elif isinstance(target, set):
        target -= target - source
        target |= source - target
    elif isinstance(target, dict):
        target.clear()
        for key, item in items.items():
            target[key] = item
    else:
        target.clear()
        target.extend(items.values())
    return target


def mark_set(model: BaseModel, names: Any) -> None:
    """Replace the names of the fields that `exclude_unset` keeps."""
    model.model_fields_set.intersection_update(names)
    model.model_fields_set.update(names)


def set_field(owner: Any, name: str, value: Any) -> None:
    """Set or remove a field without the validation of its class, which the tool has passed."""
    if isinstance(owner, BaseModel):
        is_extra = name not in type(owner).model_fields and owner.model_extra is not None
        owner = owner.model_extra if is_extra else vars(owner)
    if not isinstance(owner, dict):
        if value is MISSING:
            object.__delattr__(owner, name)
        else:
            object.__setattr__(owner, name, value)
    elif value is MISSING:
        del owner[name]
    else:
        owner[name] = value


class Copies:
    """Copies of objects. An object that is reached twice is copied once."""

    def __init__(self) -> None:
        self._copies: dict[int, Any] = {}
        self._originals: dict[int, Any] = {}

    def __iter__(self) -> Iterator[Any]:
        return iter(self._copies.values())

    def make(self, value: Any) -> Any:
        """Return a deep copy, which shares the attributes that JSON leaves out."""
        if not is_object(value):
            return _copy_leaf(value)
        if id(value) not in self._copies:
            items = {key: self.make(item) for key, item in parts(value).items()}
            self.add(fill(copy.copy(value), value, items), value)
        return self._copies[id(value)]

    def add(self, copied: Any, original: Any) -> None:
        """Declare that one object stands for another."""
        self._copies[id(original)], self._originals[id(copied)] = copied, original

    def original(self, copied: Any) -> Any:
        """Return the object for which a copy stands, or `MISSING`."""
        return self._originals.get(id(copied), MISSING)

    def copy_of(self, original: Any) -> Any:
        """Return the copy of an object, or `MISSING`."""
        return self._copies.get(id(original), MISSING)

    def pair(self, loaded: Any, original: Any) -> None:
        """Let a value stand for another, like its parts with the same keys and its equal items."""
        if is_object(loaded) and type(loaded) is type(original):
            self.add(loaded, original)
            old, is_named = parts(original), is_record(loaded) or isinstance(loaded, dict)
            for key, item in parts(loaded).items():
                if key in old and (is_named or item == old[key]):
                    self.pair(item, old[key])

    def match(self, copied: Any, original: Any) -> bool:
        """Return whether two values are identical, and consist of corresponding objects."""
        return identical(copied, original, lambda one, other: self.original(one) is other)


def _copy_leaf(value: Any) -> Any:
    """Copy a value that has a serializer of its own, if it can be copied."""
    if type(value) in _SCALARS or isinstance(value, datetime | time | frozenset):
        return value
    with suppress(Exception):
        if (copied := copy.deepcopy(value)) == value:
            return copied
    return value


def identical(a: Any, b: Any, correspond: Callable[[Any, Any], bool] | None = None) -> bool:
    """Like `==`, but also compare classes, the order of keys, exponents, zones and unset fields."""
    if type(a) is not type(b):
        return False
    if correspond is not None and is_object(a) and not correspond(a, b):
        return False
    if isinstance(a, set | frozenset):
        members = {member: member for member in b}
        return a == b and all(identical(member, members[member]) for member in a)
    if not is_object(a):
        return a is b or bool(_traits(a) == _traits(b))
    ours, theirs = parts(a), parts(b)
    return (
        len(ours) == len(theirs)
        and _traits(a) == _traits(b)
        and all(map(identical, ours, theirs))
        and all(identical(item, theirs[key], correspond) for key, item in ours.items())
    )


def _traits(value: Any) -> Any:
    """Return what distinguishes a value from others of its class, apart from its parts."""
    if isinstance(value, float | Decimal):
        return repr(value)
    if isinstance(value, datetime | time):
        return value.isoformat(), value.fold, value.tzname(), str(value.tzinfo)
    if isinstance(value, BaseModel):
        return value.model_fields_set
    if isinstance(value, deque):
        return value.maxlen
    return None if is_object(value) else value


@lru_cache(maxsize=CLASSES_MAX)
def excluded(cls: Any) -> frozenset[str]:
    """Return the fields of a class that have pydantic's `Field(exclude=True)`."""
    found = list(getattr(cls, "__pydantic_fields__", {}).items())
    hints = annotations_of(cls, with_extras=True)
    for name, field in getattr(cls, "__dataclass_fields__", {}).items():
        extras = getattr(hints.get(name), "__metadata__", ())
        found += [(name, one) for one in (field.default, *extras)]
    return frozenset(name for name, one in found if isinstance(one, FieldInfo) and one.exclude)


def annotations_of(cls: Any, *, with_extras: bool) -> dict[str, Any]:
    """Return the annotations of a dataclass that can be resolved."""
    annotations: dict[str, Any] = {}
    if dataclasses.is_dataclass(cls):
        try:
            annotations = get_type_hints(cls, include_extras=with_extras)
        except NameError:  # A class is imported only for type checkers.
            for field in dataclasses.fields(cls):
                one = type("Field", (), {"__annotations__": {field.name: field.type}})
                one.__module__ = cls.__module__
                with suppress(NameError):
                    annotations.update(get_type_hints(one, include_extras=with_extras))
    return annotations
