"""What an annotation says about the classes that recorded JSON data stands for."""

import dataclasses
from collections.abc import Callable, Collection, Mapping
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin
from uuid import UUID

from pydantic import AnyUrl, BaseModel

from fusee.integrations.pydantic_ai.deps import hints_of

SCALARS = (NoneType, int, float, str, Decimal, UUID, date, time, timedelta, PurePath, Enum, AnyUrl)
_class_of: Callable[[object], Any] = type


def choices_of(annotation: Any) -> list[Any]:
    """Return the members of a union except None, or else the annotation itself."""
    if get_origin(annotation) in (Union, UnionType):
        return [part for part in get_args(annotation) if part is not NoneType]
    return [annotation]


def _extends(cls: Any, bases: Any) -> bool:
    return isinstance(cls, type) and issubclass(cls, bases)


def is_typed_dict(annotation: Any) -> bool:
    """Return whether an annotation gives a dict fixed keys."""
    return any(hasattr(one, "__required_keys__") for one in choices_of(annotation))


def key_type(annotation: Any) -> Any:
    """Return the annotation of a dict's keys, or `Any`."""
    only, *others = choices_of(annotation)
    if not others and _extends(get_origin(only), Mapping) and get_args(only):
        return get_args(only)[0]
    return str if is_typed_dict(annotation) else Any


def part_type(annotation: Any, key: Any) -> Any:
    """Return the annotation of the item or the field that has an index or a key, or `Any`."""
    only, *others = choices_of(annotation)
    origin, parts = get_origin(only), get_args(only)
    if others:
        return Any
    if origin is tuple and ... not in parts:
        return dict(enumerate(parts)).get(key, Any)
    if _extends(origin, Mapping):
        return parts[1] if parts[1:] else Any
    if parts and _extends(origin, Collection):
        return parts[0]
    has_fields = _extends(only, BaseModel) or is_typed_dict(only) or dataclasses.is_dataclass(only)
    return hints_of(origin or only).get(key, Any) if has_fields else Any


def is_unambiguous(annotation: Any, data: Any) -> bool:
    """Return whether the class of each part follows from the annotation, or from the data."""
    only, *others = choices_of(annotation)
    if _class_of(data) in (NoneType, bool, int, float):
        return True
    if others or only in (Any, object):
        return False
    if _extends(only, (bytes, *SCALARS)) or get_origin(only) is Literal:
        return True
    if _class_of(data) is str:
        return False
    if _extends(get_origin(only) or only, Mapping) and not is_unambiguous(key_type(only), ""):
        return False
    parts: Any = data.items() if _class_of(data) is dict else enumerate(data)
    return all(is_unambiguous(part_type(only, key), part) for key, part in parts)


def has_placeholder(data: Any) -> bool:
    """Return whether JSON data has a part that stands for a secret or a shared object."""
    if _class_of(data) is dict:
        is_shared = len(data) == 1 and _class_of(data.get("shared")) is str
        return is_shared or any(map(has_placeholder, data.values()))
    return any(map(has_placeholder, data)) if _class_of(data) is list else data == "**********"
