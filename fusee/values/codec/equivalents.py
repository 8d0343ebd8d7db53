"""The values of other types that may stand for a result which does not fit its annotation (PV-5).

A function's effects have happened when its result is stored, so Fusee converts what a driver or a
calculation has given it: the `Decimal` of a sum under `int`, or a database row under `dict`.
"""

import math
from collections.abc import Iterator, Mapping, MappingView, Sequence, Set
from contextvars import ContextVar
from datetime import date, time
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from typing import Any
from uuid import UUID

is_converting: ContextVar[bool] = ContextVar("fusee.is_converting", default=False)
"""Set during the second try at a result, after the first has refused it."""
_DIGITS_MAX = 4300
"""Python writes no longer int, and would take minutes to compute that of `1E+999999999`."""


def equivalents(value: Any) -> Iterator[Any]:
    """Yield the values that may stand for `value`, the closest first."""
    if isinstance(value, Enum):
        yield value.value
    elif isinstance(value, Decimal | float | int):
        yield from _numbers(value)
    elif isinstance(value, UUID | PurePath):
        yield str(value)
    elif isinstance(value, date | time):
        yield value.isoformat()
    elif isinstance(value, bytes):
        yield bytearray(value)
    elif not isinstance(value, str):
        yield from containers_for(value)


def _numbers(value: Decimal | float) -> Iterator[Any]:
    exact = Decimal(float.__repr__(value) if isinstance(value, float) else value)
    if exact.is_finite() and exact == exact.to_integral_value():
        if exact.adjusted() < _DIGITS_MAX:
            yield int(value)  # The plan of floats takes it too, unless that would round it.
    elif not exact.is_snan() and (not exact.is_finite() or 0 < abs(float(exact)) < math.inf):
        yield float(exact)
    yield str(value) if isinstance(value, Decimal) else exact
    if type(value) is int and value in (0, 1):  # SQLite and MySQL have no booleans.
        yield bool(value)


def containers_for(value: Any) -> Iterator[Any]:
    """Yield the builtin containers that have the contents of `value`, the closest first."""
    cls: Any = value.__class__
    if issubclass(cls, memoryview | bytearray):
        yield bytes(value)
    elif hasattr(cls, "getlist") or hasattr(cls, "get_list"):
        return  # A dict would keep only one of the values of each key.
    elif public_attributes(value):
        return
    elif _is_row_with_keys(cls):
        yield from _as_dict(list(value.keys()), value)
        yield from (tuple(value), list(value))
    elif issubclass(cls, Mapping):
        yield from _as_dict(list(value.keys()), value)
    elif hasattr(cls, "_asdict") and issubclass(cls, Sequence):
        yield from (tuple(value), list(value))
        yield from _as_dict(value._fields, value._asdict())
    elif issubclass(cls, Sequence | Set | MappingView):
        yield from (list(value), tuple(value))
        if issubclass(cls, Set):
            yield from (set(value), frozenset(value))


def public_attributes(value: Any) -> list[str]:
    """Return the names of the attributes that a builtin value would lose."""
    return [name for name in getattr(value, "__dict__", ()) if not name.startswith("_")]


def _is_row_with_keys(cls: type) -> bool:
    """Return whether a class has `keys()` but iterates over values, as that of sqlite3 does."""
    is_asyncpg = cls.__module__.startswith("asyncpg") and cls.__name__ == "Record"
    return is_asyncpg or (hasattr(cls, "keys") and issubclass(cls, Sequence))


def _as_dict(keys: Sequence[Any], row: Any) -> Iterator[dict[Any, Any]]:
    if len(set(keys)) == len(keys):  # A join may give two columns the same name.
        yield {key: row[key] for key in keys}
