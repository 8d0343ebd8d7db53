"""Converts values of the standard library to JSON that names their classes.

It needs no annotation, and keeps what pydantic's JSON loses, such as the zone of a time. A scalar
of JSON stands for itself. Any other value is a list of a tag and its arguments.
"""

import math
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from pathlib import PosixPath, PurePosixPath
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from pydantic_core import TzInfo

_Form = tuple[Callable[[Any], Any], Callable[..., Any]]
"""A function that returns the arguments of a value, and one that builds it from them."""


def _text(cls: Any) -> _Form:
    return lambda value: [str(value)], cls


def _collection(cls: Any) -> _Form:
    return list, lambda *items: cls(items)


def _mapping(cls: Any) -> _Form:
    return (
        lambda value: [one for pair in value.items() for one in pair],
        lambda *items: cls(dict(zip(items[::2], items[1::2], strict=True))),
    )


def _clock(cls: Any) -> _Form:
    def build(text: str, zone: Any, fold: int) -> Any:
        return cls.fromisoformat(text).replace(tzinfo=zone, fold=fold)

    return lambda value: [value.replace(tzinfo=None).isoformat(), value.tzinfo, value.fold], build


_FORMS: dict[Any, _Form] = {
    **{cls: _text(cls) for cls in (float, Decimal, Fraction, UUID, PosixPath, PurePosixPath)},
    **{cls: _collection(cls) for cls in (list, tuple, set, frozenset)},
    **{cls: _mapping(cls) for cls in (dict, OrderedDict, Counter)},
    **{cls: _clock(cls) for cls in (datetime, time)},
    date: _text(date.fromisoformat),
    ZoneInfo: _text(ZoneInfo),
    timezone: (lambda value: value.__getinitargs__(), timezone),
    TzInfo: (lambda value: [value.utcoffset(None).total_seconds()], TzInfo),
    timedelta: (lambda value: [value.days, value.seconds, value.microseconds], timedelta),
    bytes: (lambda value: [value.hex()], bytes.fromhex),
    deque: (lambda value: [list(value), value.maxlen], deque),
}
_BUILDERS = {cls.__name__: build for cls, (_, build) in _FORMS.items()}


def encode(value: Any, enums: Mapping[str, Any]) -> Any:
    """Return JSON data. Raises `ValueError` for another class that `enums` does not name."""
    cls: Any = value.__class__
    if value is None or cls in (str, int, bool) or (cls is float and math.isfinite(value)):
        return value
    if enums.get(name := cls.__qualname__) is cls:
        return ["enum", name, encode(value.value, enums)]
    if cls not in _FORMS:
        raise ValueError(f"a {cls.__name__} cannot be stored")
    return [cls.__name__, *(encode(one, enums) for one in _FORMS[cls][0](value))]


def decode(data: Any, enums: Mapping[str, Any]) -> Any:
    """Invert `encode`. Raises `ValueError` if an enum or a time zone is unknown."""
    if data.__class__ is not list:
        return data
    tag, *arguments = (decode(one, enums) for one in data)
    try:
        return enums[arguments[0]](arguments[1]) if tag == "enum" else _BUILDERS[tag](*arguments)
    except KeyError as error:
        raise ValueError(f"the {tag} {error} is unknown") from error
