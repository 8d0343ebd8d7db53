"""Notices that an agent's tool has changed a value that the journal does not record.

A replay does not call the tool, so workflow code would see another value after a restart. There are
two checks. `fingerprints` covers plain data and public attributes, whose change is always an error.
`deep_fingerprints` also covers private state. It cannot tell that from a cache, so such a change
gets `warn_unrecorded`, unless the application has set `strict_context`.

This module is private, and imports no framework.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import array
import dataclasses
import functools
import inspect
import io
import random
import sys
import zlib
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from itertools import chain, count, islice
from pathlib import PurePath
from types import FunctionType, MemberDescriptorType, ModuleType
from typing import Any
from uuid import UUID

from pydantic import BaseModel

from fusee.integrations.frameworks import diagnose

_DEPTH_MAX = 8
_VALUES_MAX = 100_000
"""How many values a deep fingerprint covers, the nearest first."""
_DATA = (str, bytes, int, float, list, tuple, set, frozenset, deque, dict)
_BY_REPR = (float, complex, Decimal, Fraction, date, time, timedelta, UUID, PurePath, Enum, count)
_OPAQUE_PACKAGES = (sys.stdlib_module_names | {"fusee", "agents", "pydantic_ai", "pydantic"}) - {
    "__main__",
    "argparse",
    "collections",
    "queue",
    "types",
}
"""The objects of these packages, such as loggers and agents, keep no data of the application."""
_CLIENT_METHODS = (
    *("__enter__", "__aenter__", "aclose", "disconnect", "dispose"),
    *("getconn", "get_paginator"),  # The pools of psycopg2 and the clients of boto have only these.
)


def captured(function: Any) -> dict[str, Any]:
    """Return the values that a callable holds, each under the words that an error uses for it."""
    if isinstance(function, functools.partial):
        given = [*enumerate(function.args, 1), *function.keywords.items()]
        held = {f"the argument {name!r} of its partial": value for name, value in given}
        return held | captured(function.func)
    if inspect.ismethod(function):
        return {"the object whose method it is": function.__self__} | captured(function.__func__)
    if not inspect.isfunction(function):
        return {"its own attributes": function}
    wrapped = getattr(function, "__wrapped__", None)
    held = {} if wrapped is None else captured(wrapped)
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # The variable has no value yet.
            held[f"the variable '{name}' of an enclosing function"] = cell.cell_contents
    return held


def fingerprints(values: dict[str, Any]) -> dict[str, Any]:
    """Return for each name a value that compares differently once the named value has changed.

    Of an object that is not data, such as a client, it covers the public attributes that hold data.
    """
    return {name: _fingerprint(value, _DEPTH_MAX) for name, value in values.items()}


def first_change(before: dict[str, Any], after: dict[str, Any]) -> str | None:
    """Return the first name whose fingerprints differ, if any."""
    return next((name for name in before if before[name] != after.get(name)), None)


def deep_fingerprints(values: dict[str, Any]) -> dict[str, Any]:
    """Like `fingerprints`, but look into everything except clients and pools.

    That includes private attributes, slots, arrays, data frames, and what a callable holds.
    """
    return {name: _deep_fingerprint(value) for name, value in values.items()}


def warn_unrecorded(source: str, changed: str) -> None:
    """Report that `source`, such as "tool 'add'", has changed a deep fingerprint."""
    _warn(
        "agent-change-lost",
        f"{source} changed {changed}, which the journal does not record, so the change is lost "
        "after a restart. That is harmless for a cache; return other state from the tool",
    )


def warn_of_difference(problem: str) -> None:
    """Report another way in which a durable agent differs from a plain one."""
    _warn("agent-differs", problem)


def _warn(code: str, problem: str) -> None:
    diagnose(code, problem)


def _deep_fingerprint(root: Any) -> list[Any]:
    marks: list[Any] = []
    values = [root]  # This keeps them alive, so their IDs stay distinct.
    seen: dict[int, int] = {}
    for value in values:
        if value is None or type(value) in (str, bytes, int, bool):
            marks.append(value)
        elif issubclass(type(value), _BY_REPR):
            marks.append(repr(value))
        elif _is_client(type(value)):
            marks.append(None)  # It equals an attribute that has no connection yet.
        elif id(value) in seen:
            marks.append((seen[id(value)],))
        else:
            seen[id(value)] = len(marks)
            with suppress(Exception):  # A proxy may refuse, or another thread may change a dict.
                values.extend(islice(_parts(value), _VALUES_MAX - len(values)))
            marks.append((type(value), len(values)))
    return marks


def _is_client(cls: Any) -> bool:
    """Return whether a class manages connections, whose state belongs to the outside world."""
    if issubclass(cls, io.StringIO | io.BytesIO):
        return False
    return any(not vars(base).keys().isdisjoint(_CLIENT_METHODS) for base in cls.__mro__[:-1])


def _parts(value: Any) -> Iterable[Any]:
    """Return the values of which a value consists."""
    cls = type(value)
    if inspect.isbuiltin(value):
        return [value.__self__]
    if inspect.isroutine(value) or isinstance(value, functools.partial):
        return captured(value).values()
    if isinstance(value, type | ModuleType):
        return [id(value)]
    if hasattr(cls, "to_numpy"):  # A data frame, a column or an index. Its attributes are caches.
        labels = [getattr(value, name, None) for name in ("columns", "index")]
        if labels[0] is not None and hasattr(cls, "items"):
            return [*labels, *(column.to_numpy() for _, column in value.items())]
        return [*labels, value.to_numpy()]
    if hasattr(cls, "__array_interface__") and hasattr(cls, "dtype"):
        data = repr(value.tolist()).encode() if value.dtype.hasobject else value.tobytes()
        return [repr(value.shape), zlib.crc32(data)]
    is_opaque = cls.__module__.partition(".")[0] in _OPAQUE_PACKAGES
    return chain(() if is_opaque else _attributes(value), _contents(value))


def _contents(value: Any) -> Iterable[Any]:
    """Return what a built-in class keeps outside its attributes."""
    if isinstance(value, dict):
        return chain([len(value)], chain.from_iterable(value.items()))
    if isinstance(value, list | tuple | set | frozenset | deque):
        return chain([len(value)], value)
    if isinstance(value, bytearray | array.array):
        return [zlib.crc32(value)]
    if isinstance(value, io.StringIO | io.BytesIO):
        return [value.getvalue()]
    if isinstance(value, random.Random):
        return [hash(value.getstate())]
    return [repr(value)] if isinstance(value, str | bytes | int) else []


def _attributes(value: Any) -> Iterable[Any]:
    cls = type(value)
    for name, item in tuple(getattr(value, "__dict__", {}).items()):
        if not isinstance(getattr(cls, name, None), functools.cached_property):
            yield from (name, item)
    for base in cls.__mro__:
        for name, slot in vars(base).items() if "__slots__" in vars(base) else ():
            if isinstance(slot, MemberDescriptorType):
                yield getattr(value, name, None)


def _fingerprint(value: Any, depth: int, *, in_object: bool = False) -> Any:
    if isinstance(value, str | bytes | int | float | None):
        return value if value == value else "nan"  # noqa: PLR0124
    if depth and isinstance(value, list | tuple | set | frozenset | deque):
        return [_fingerprint(item, depth - 1, in_object=in_object) for item in tuple(value)]
    if depth and (isinstance(value, dict) or is_record(value)):
        items = tuple((value if isinstance(value, dict) else record_fields(value)).items())
        return [(key, _fingerprint(item, depth - 1, in_object=in_object)) for key, item in items]
    if depth and not in_object and not isinstance(value, type | FunctionType | ModuleType):
        # A cached property appears when it is first used, which changes nothing. A client may
        # also add objects then, as SQLAlchemy's engine does.
        kinds = _DATA if _is_client(type(value)) else object
        return id(value), {
            name: _fingerprint(item, depth - 1, in_object=True)
            for name, item in tuple(getattr(value, "__dict__", {}).items())
            if not name.startswith("_")
            and not hasattr(getattr(type(value), name, 0), "__get__")
            and (isinstance(item, kinds) or is_record(item))
        }
    return id(value)


def is_record(value: Any) -> bool:
    """Return whether a value is an instance of a dataclass or of a pydantic model."""
    return isinstance(value, BaseModel) or dataclasses.is_dataclass(type(value))


def record_fields(value: Any) -> dict[str, Any]:
    """Return the fields of such an instance, including those that its class does not declare."""
    if isinstance(value, BaseModel):
        return {**vars(value), **(value.model_extra or {})}
    declared = {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    return {**declared, **getattr(value, "__dict__", {})}
