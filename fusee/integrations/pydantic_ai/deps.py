"""The `deps` of an agent's run as JSON data, for the journal and to notice a change.

The journal gets no private attribute and no excluded field, because those often hold credentials.
"""

import dataclasses
import enum
import functools
import inspect
import ipaddress
import logging
import re
import sys
import types
from collections import deque
from contextlib import suppress
from datetime import date, time, timedelta, tzinfo
from numbers import Number
from pathlib import PurePath
from typing import Any, cast, get_type_hints
from uuid import UUID

import msgspec
import pydantic
from pydantic.fields import FieldInfo
from pydantic_ai import UserError
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.models import Model

import fusee

Classes = tuple[type, ...]

ALWAYS_SHARED: Classes = (
    pydantic.Secret, pydantic.SecretStr, pydantic.SecretBytes, AbstractAgent, Model, fusee.Stream,
    type, types.FunctionType, types.BuiltinFunctionType, types.MethodType, functools.partial,
    types.ModuleType, logging.Logger,
)  # fmt: skip
_TEXT_LIKE: Classes = (
    str, bytes, bytearray, Number, date, time, timedelta, tzinfo, UUID, PurePath, range, re.Pattern,
    pydantic.AnyUrl, ipaddress.IPv4Address, ipaddress.IPv6Address,
)  # fmt: skip
_PATH_CHARS_MAX = 400
_PLAIN = frozenset({type(None), bool, int, str})


class Unrecordable(UserError, fusee.NonRetryable):
    """Fusee cannot record what a step got, changed or returned. Another attempt would not help."""


def members_of(value: object) -> dict[Any, Any] | None:
    """Return the items of a dict or the fields of a data class, and None for other values."""
    if isinstance(value, dict):
        return cast("dict[Any, Any]", value)
    if isinstance(value, pydantic.BaseModel):
        return {**dict(value), **(value.__pydantic_private__ or {})}
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.asdict(value)
    if dataclasses.is_dataclass(value) or hasattr(type(value), "__attrs_attrs__"):
        slots = [n for cls in type(value).__mro__ for n in getattr(cls, "__slots__", ())]
        fields = {name: getattr(value, name, None) for name in slots if not name.startswith("__")}
        return fields | getattr(value, "__dict__", {})
    return vars(value) if isinstance(value, types.SimpleNamespace) else None


@functools.lru_cache(maxsize=1024)
def hints_of(cls: Any, *, with_metadata: bool = False) -> dict[str, Any]:
    """Return the annotations of a class, except those that name something out of reach."""
    hints: dict[str, Any] = {}
    for base in reversed(cls.__mro__):
        names = getattr(sys.modules.get(base.__module__), "__dict__", {})
        with suppress(NameError):
            for name, annotation in inspect.get_annotations(base).items():
                one = types.SimpleNamespace(__annotations__={name: annotation})
                with suppress(NameError, TypeError, AttributeError, SyntaxError):
                    hints |= get_type_hints(one, names, include_extras=with_metadata)
    return hints


@functools.lru_cache(maxsize=4096)
def _is_hidden(cls: Any, name: str) -> bool:
    """Return whether an attribute is private, excluded, or a cache that may derive from those."""
    default = inspect.getattr_static(cls, name, None)
    if name.startswith("_") or isinstance(default, functools.cached_property):
        return True
    declarations = [
        getattr(cls, "__pydantic_fields__", {}).get(name),
        getattr(getattr(cls, "__dataclass_fields__", {}).get(name), "default", default),
        *getattr(hints_of(cls, with_metadata=True).get(name), "__metadata__", ()),
    ]
    return any(
        isinstance(one, FieldInfo) and (one.exclude or one.exclude_if) for one in declarations
    )


def holds_unrecorded(value: Any, shared: Classes) -> bool:
    """Return whether a value has a part that the journal lacks, such as a secret or a client."""
    cls: type = type(cast("object", value))
    if issubclass(cls, (enum.Enum, logging.Logger, *_TEXT_LIKE)):
        return False
    if issubclass(cls, (*ALWAYS_SHARED, *shared)):
        return True
    if issubclass(cls, (list, tuple, deque, set, frozenset)):
        return any(holds_unrecorded(item, shared) for item in value)
    return bool(unrecorded_members(value, shared))


def unrecorded_members(owner: object, shared: Classes) -> set[Any]:
    """Return the names of the members that the journal lacks, wholly or in part."""
    members: dict[Any, Any] = members_of(owner) or getattr(owner, "__dict__", {})
    cls: type = type(owner)
    may_hide = not isinstance(owner, dict)
    return {
        name
        for name, member in members.items()
        if (may_hide and _is_hidden(cls, name)) or holds_unrecorded(member, shared)
    }


def describe(
    value: Any, path: str, shared: Classes, found: dict[int, Any], *, for_journal: bool = False
) -> Any:
    """Return a value as JSON data, and note in `found` the shared objects that it holds."""
    if type(value) in _PLAIN:
        return value
    if isinstance(value, shared):
        found[id(value)] = value
        return {"shared": type(value).__name__}
    if len(path) > _PATH_CHARS_MAX:
        raise Unrecordable(f"Fusee cannot record ctx.{path[:80]}..., because it contains itself.")
    part = functools.partial(describe, shared=shared, found=found, for_journal=for_journal)
    cls: type = type(cast("object", value))

    def fields(members: dict[Any, Any]) -> dict[str, Any]:
        data = {str(key): part(item, f"{path}.{key!s:.40}") for key, item in members.items()}
        if for_journal and not isinstance(value, dict):
            return {key: item for key, item in data.items() if not _is_hidden(cls, key)}
        return data

    if isinstance(value, enum.Enum):
        return part(value.value, path)
    if isinstance(value, _TEXT_LIKE):
        return value if type(value) is float and value - value == 0 else str(value)
    if isinstance(value, (list, tuple, deque, set, frozenset)):
        items = [part(item, f"{path}[]") for item in cast("Any", value)]
        return sorted(items, key=repr) if isinstance(value, (set, frozenset)) else items
    if (members := members_of(value)) is not None:
        return fields(members)
    name = cls.__name__
    refusal = Unrecordable(
        f"Fusee cannot copy ctx.{path} for a step, because {name} is not a data class. If it is a "
        f"client or a connection, pass FuseeDurability(shared=[{name}]). If it holds data, make it "
        "a dataclass or a model."
    )
    if path != "deps" or not hasattr(value, "__dict__"):
        raise refusal
    try:  # `deps` itself may be any object whose attributes are data.
        return fields(value.__dict__)
    except Unrecordable as inner:
        raise refusal from inner


def whole_members(deps: Any, recorded: Any, shared: Classes) -> Any:
    """Return the record of `deps` without the members that it holds only in part.

    Release 0.3.0 would rebuild such a member with defaults for its hidden fields. It leaves alone a
    member that the record lacks, and a list whose record is a dict.
    """
    full = describe(deps, "deps", shared, {})
    if full == recorded:
        return recorded
    members = cast("dict[str, Any]", recorded) if isinstance(recorded, dict) else {}
    return {name: data for name, data in members.items() if data == full[name]}


def check_unchanged(step: str, path: str, before: Any, after: Any) -> None:
    """Raise `Unrecordable`, with the path of the first difference, if two descriptions differ."""
    if before == after:
        return
    if isinstance(before, dict) and isinstance(after, dict):
        old, new = cast("dict[str, Any]", before), cast("dict[str, Any]", after)
        for key in old | new:
            check_unchanged(step, f"{path}.{key}", old.get(key, ...), new.get(key, ...))
    raise Unrecordable(
        f"The step {step!r} changed ctx.{path}. A replay does not call the step again, so the "
        "change would be lost after a restart. Return the value instead, or make the change in "
        "workflow code: in an async tool with durable=False, or in a capability's hook."
    )
