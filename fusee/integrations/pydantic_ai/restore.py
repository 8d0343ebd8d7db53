"""Gives objects the values that the journal has for them, without validating them again.

JSON does not say which class a value had, and a validator need not accept its own result. So only
the parts that differ are replaced, and only where their class or their annotation is unambiguous.
"""

from __future__ import annotations

import ast
import base64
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

from fusee.integrations.pydantic_ai.deps import Classes, hints_of, members_of
from fusee.integrations.pydantic_ai.values import CODEC

if TYPE_CHECKING:
    from collections.abc import Callable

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
            pairs = zip(value, recorded, strict=True)
            return _refill(value, cls(self.restore(*pair, f"{path}[]") for pair in pairs))
        for target in (_class_of(value), annotation):
            with suppress(ValueError, TypeError, SyntaxError):
                loaded = _load(target, recorded, value)
                if self._is_same(loaded, self._dump(loaded), recorded):
                    return _refill(value, loaded)
        self.missed.append(path)
        return value

    @staticmethod
    def _is_same(value: object, now: Any, recorded: Any) -> bool:
        if isinstance(value, set | frozenset) and _class_of(recorded) is list:
            return sorted(now, key=repr) == sorted(recorded, key=repr)
        return bool(now == recorded)

    def _restore_members(self, owner: Any, now: Any, recorded: Any, path: str) -> None:
        cls = _class_of(owner)
        differing = {key for key in now if key in recorded and now[key] != recorded[key]}
        members: dict[Any, Any] = members_of(owner) or getattr(owner, "__dict__", {})
        for name, member in list(members.items()):
            field = getattr(cls, "__pydantic_fields__", {}).get(name)
            key = str(name) if str(name) in now else getattr(field, "serialization_alias", None)
            # Otherwise the owner has a serializer for the member, which has no known inverse.
            if key in differing and self._dump(member) == now[key]:
                differing.remove(key)
                hint = hints_of(cls).get(name)
                _assign(owner, name, self.restore(member, recorded[key], f"{path}.{key}", hint))
        after = self._dump(owner)  # A computed field follows the others.
        self.missed += [f"{path}.{k}" for k in sorted(differing) if after.get(k) != recorded[k]]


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
