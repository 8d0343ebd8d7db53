"""Gives objects the values that the journal has for them, without validating them again.

JSON does not say which class a value had, and a validator need not accept its own result. So only
the parts that differ are replaced, and only where their class or their annotation is unambiguous.
"""

from __future__ import annotations

import ast
import base64
from collections import deque
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from types import NoneType, UnionType
from typing import TYPE_CHECKING, Any, Union, get_args, get_origin
from uuid import UUID

import msgspec
from pydantic import AnyUrl, BaseModel

from fusee.integrations.pydantic_ai.deps import (
    Classes,
    hints_of,
    holds_unrecorded,
    members_of,
    unrecorded_members,
)
from fusee.integrations.pydantic_ai.values import CODEC

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_SCALARS = (NoneType, int, float, str, Decimal, UUID, date, time, timedelta, PurePath, Enum, AnyUrl)
_class_of: Callable[[object], Any] = type


def _is_unambiguous(annotation: Any) -> bool:
    """Return whether an annotation names one class for each part of the JSON."""
    origin = get_origin(annotation)
    if origin is None:
        return isinstance(annotation, type) and issubclass(annotation, _SCALARS)
    parts = [part for part in get_args(annotation) if part not in (NoneType, ...)]
    is_optional = origin in (Union, UnionType) and len(parts) == 1
    is_container = origin in (list, tuple, set, frozenset, dict) and bool(parts)
    return (is_optional or is_container) and all(map(_is_unambiguous, parts))


def _assign(owner: Any, name: Any, value: Any) -> None:
    if issubclass(_class_of(owner), dict):
        owner[name] = value
    elif isinstance(owner, msgspec.Struct):
        msgspec.structs.force_setattr(owner, name, value)
    elif isinstance(owner, BaseModel) and owner.model_extra and name in owner.model_extra:
        owner.model_extra[name] = value
    else:
        object.__setattr__(owner, name, value)


class Restorer:
    """Changes values in place until `dump` gives the recorded data for them."""

    def __init__(self, dump: Callable[[Any], Any], shared: Classes = ()) -> None:
        self._dump, self._shared = dump, shared
        self.missed: list[str] = []
        """The paths of the parts that differ from the record, and have kept their value."""
        self.mixed: list[str] = []
        """The paths of the restored parts that stand beside a current secret or shared object."""

    def restore(self, value: Any, recorded: Any, path: str, annotation: Any = None) -> Any:
        """Return the value, or what replaces it. What the record lacks keeps its value."""
        cls = _class_of(value)
        if issubclass(cls, self._shared):
            return value
        now = self._dump(value)
        if self._is_same(value, now, recorded):
            return value
        if _class_of(now) is _class_of(recorded) is dict and not issubclass(cls, Enum):
            if not issubclass(cls, dict) or now.keys() == recorded.keys():
                self._restore_members(value, now, recorded, path)
                return value
        elif cls in (list, tuple) and _class_of(recorded) is list and len(now) == len(recorded):
            return _refill(value, cls(self._restore_items(value, recorded, path)))
        for target in (_class_of(value), annotation):
            with suppress(ValueError, TypeError, SyntaxError):
                loaded = _load(target, recorded, value)
                if self._is_same(loaded, self._dump(loaded), recorded):
                    return _refill(value, loaded)
        self.missed.append(path)
        return value

    def _is_same(self, value: Any, now: Any, recorded: Any) -> bool:
        """Return whether two forms of a value differ at most in the order within its sets."""
        if now == recorded:
            return True
        if _unordered(now) != _unordered(recorded):
            return False
        cls = _class_of(value)
        if issubclass(cls, (set, frozenset)):
            return self._in_recorded_order(value, recorded) is not None
        if _class_of(now) is dict:
            members = {key: member for _, key, member in _keyed_members(value, now)}
            return all(self._is_same(members.get(key), now[key], recorded[key]) for key in now)
        is_sequence = issubclass(cls, (list, tuple, deque)) and len(value) == len(now)
        return is_sequence and all(map(self._is_same, value, now, recorded))

    def _in_recorded_order(self, items: Any, recorded: Any) -> list[Any] | None:
        """Return the item that each recorded one describes, or None if one has no such item."""
        alike: dict[str, list[tuple[Any, Any]]] = {}
        for item in items:
            now = self._dump(item)
            alike.setdefault(_unordered(now), []).append((item, now))
        ordered: list[Any] = []
        for data in recorded:
            candidates = alike.get(_unordered(data), [])
            index = next((n for n, one in enumerate(candidates) if self._is_same(*one, data)), None)
            if index is None:
                return None
            ordered.append(candidates.pop(index)[0])
        return ordered

    def _restore_items(self, items: Any, recorded: Any, path: str) -> list[Any]:
        if len(items) == 1 or not holds_unrecorded(items, self._shared):
            return [self.restore(*pair, f"{path}[]") for pair in zip(items, recorded, strict=True)]
        # A position does not say whose secret an item holds, so these items move only as a whole.
        ordered = self._in_recorded_order(items, recorded)
        if ordered is None:
            self.missed.append(path)
        return ordered or list(items)

    def _restore_members(self, owner: Any, now: Any, recorded: Any, path: str) -> None:
        hints, unrecorded = hints_of(_class_of(owner)), unrecorded_members(owner, self._shared)
        expected = {key: recorded[key] for key in now if key in recorded}
        for name, key, member in _keyed_members(owner, now):
            # Otherwise the owner has a serializer for the member, which has no known inverse.
            if key in expected and now[key] != recorded[key] and self._dump(member) == now[key]:
                restored = self.restore(member, recorded[key], f"{path}.{key}", hints.get(name))
                _assign(owner, name, restored)
                expected[key] = self._dump(restored)
                if expected[key] != now[key] and unrecorded - {name}:
                    self.mixed.append(f"{path}.{key}")
        # A computed field follows the others, and two members may hold the same object.
        after = self._dump(owner)
        members = {key: member for _, key, member in _keyed_members(owner, after)}
        for key, data in expected.items():
            member = members.get(key)
            if not any(self._is_same(member, after.get(key), one) for one in (data, recorded[key])):
                self.missed.append(f"{path}.{key}")


def _keyed_members(owner: Any, data: Any) -> Iterator[tuple[Any, Any, Any]]:
    """Yield the name of each member, its key in the owner's JSON data, and the member."""
    members: dict[Any, Any] = members_of(owner) or getattr(owner, "__dict__", {})
    for name, member in list(members.items()):
        field = getattr(_class_of(owner), "__pydantic_fields__", {}).get(name)
        key = str(name) if str(name) in data else getattr(field, "serialization_alias", None)
        yield name, key, member


def _unordered(data: Any) -> str:
    """Return a text for JSON data that does not depend on the order within any part."""
    if _class_of(data) is dict:
        return "{" + ",".join(sorted(f"{k!r}:{_unordered(v)}" for k, v in data.items())) + "}"
    if _class_of(data) is list:
        return "[" + ",".join(sorted(map(_unordered, data))) + "]"
    return repr(data)


def _load(target: Any, data: Any, current: Any) -> Any:
    if target is bytes:  # `deps` are recorded with their repr, and arguments as base64.
        is_repr = str(data).endswith(("'", '"'))
        return ast.literal_eval(data) if is_repr else base64.urlsafe_b64decode(data)
    if not _is_unambiguous(target):
        raise TypeError(f"{target} does not name the class of each part")
    loaded = CODEC.load(target, data)
    if target is datetime and loaded.tzinfo and getattr(current, "tzinfo", None):
        return loaded.astimezone(current.tzinfo)  # The JSON has only the zone's offset.
    return loaded


def _refill(old: Any, new: Any) -> Any:
    """Return the new value, in the old container if there is one, for its other references."""
    cls = _class_of(new)
    if cls not in (list, dict, set) or not issubclass(_class_of(old), cls):
        return new
    old.clear()
    (old.extend if cls is list else old.update)(new)
    return old
