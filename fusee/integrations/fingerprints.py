"""Notices that an agent's tool has changed a value that the journal does not record.

A replay does not call the tool, so workflow code would see another value after a restart.
This module is private, and imports no framework.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

from __future__ import annotations

import dataclasses
import functools
import inspect
from collections import deque
from contextlib import suppress
from types import FunctionType, ModuleType
from typing import Any

from pydantic import BaseModel

_DEPTH_MAX = 8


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


def _fingerprint(value: Any, depth: int, *, in_object: bool = False) -> Any:
    if isinstance(value, str | bytes | int | float | None):
        return value if value == value else "nan"  # noqa: PLR0124
    if depth and isinstance(value, list | tuple | set | frozenset | deque):
        return [_fingerprint(item, depth - 1, in_object=in_object) for item in tuple(value)]
    if depth and (isinstance(value, dict) or is_record(value)):
        items = tuple((value if isinstance(value, dict) else record_fields(value)).items())
        return [(key, _fingerprint(item, depth - 1, in_object=in_object)) for key, item in items]
    if depth and not in_object and not isinstance(value, type | FunctionType | ModuleType):
        # A cached property appears when it is first used, which changes nothing.
        return id(value), {
            name: _fingerprint(item, depth - 1, in_object=True)
            for name, item in tuple(getattr(value, "__dict__", {}).items())
            if not name.startswith("_") and not hasattr(getattr(type(value), name, 0), "__get__")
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
