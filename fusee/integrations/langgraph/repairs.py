"""Give a graph's output the tuples and time zones that LangGraph's serializer drops."""

import dataclasses
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Any, cast
from zoneinfo import ZoneInfo

import msgspec
from langchain_core.messages import BaseMessage
from pydantic import BaseModel

type Path = tuple[str | int, ...]


class Repair(msgspec.Struct, frozen=True, array_like=True):
    """A time with a zone, or else a tuple. It is part of the stored format."""

    path: tuple[str | int, ...]
    zone: str = ""


def find_repairs(value: Any, path: Path = ()) -> Iterator[Repair]:
    """Yield what the stored copy of a value needs, the inner parts first."""
    if isinstance(value, datetime):
        if isinstance(value.tzinfo, ZoneInfo) and value.tzinfo.key:
            yield Repair(path, value.tzinfo.key)
        return
    for key, part in _parts_of(value):
        if isinstance(key, str | int):
            yield from find_repairs(part, (*path, key))
    if type(value) is tuple:
        yield Repair(path)


def _parts_of(value: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, list | tuple):
        return enumerate(cast("list[Any]", value))
    if isinstance(value, dict):
        return cast("dict[Any, Any]", value).items()
    if isinstance(value, BaseModel):  # A chat has many messages, and they hold only JSON.
        return () if isinstance(value, BaseMessage) else vars(value).items()
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return ((one.name, getattr(value, one.name, None)) for one in dataclasses.fields(value))
    return ()


def repaired(value: Any, path: Path, zone: str) -> Any:
    """Return a stored copy with one repair. A deploy may have removed the part that it names."""
    if not path:
        if zone:
            return value.astimezone(ZoneInfo(zone)) if isinstance(value, datetime) else value
        return tuple(cast("list[Any]", value)) if type(value) is list else value
    key, rest, owner = path[0], path[1:], value
    if isinstance(value, tuple):
        items = repaired(list(owner), path, zone)
        return getattr(owner, "_make", tuple)(items)
    if isinstance(value, dict | list):
        if key in (owner if isinstance(value, dict) else range(len(owner))):
            owner[key] = repaired(owner[key], rest, zone)
    elif isinstance(key, str) and hasattr(value, key):
        object.__setattr__(value, key, repaired(getattr(value, key), rest, zone))
    return owner
