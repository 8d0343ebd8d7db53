"""A tool's result has the names of its fields for workflow code, and their aliases for the model.

The journal has the result with the names, and beside it the aliases of each dict that has any.
"""

import asyncio
import copy
from collections.abc import Callable
from typing import Any
from weakref import WeakKeyDictionary

from pydantic_ai.messages import ModelMessage, ToolReturnPart
from pydantic_core import TzInfo

Path = tuple[Any, ...]
Places = dict[tuple[tuple[str, str], ...], list[Path]]
"""For each set of names with their aliases, the paths of the dicts that have it."""
_class_of: Callable[[object], Any] = type

ALIASES_KEY = "fusee_aliases"
_OF_CALLS = WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, dict[Path, dict[str, str]]]]()
"""For each workflow in memory: the aliases of its results, by the ID of the call and by path."""


def split_aliases(named: Any, shown: Any, places: Places, path: Path = ()) -> Any:
    """Return the JSON data `shown` with the keys of `named`, and add its own keys to `places`."""
    cls = _class_of(shown)
    is_alike = cls in (list, dict) and _class_of(named) is cls and len(named) == len(shown)
    if not is_alike or named == shown:
        return shown
    if cls is list:
        return [split_aliases(named[n], item, places, (*path, n)) for n, item in enumerate(shown)]
    keys = list(zip(named, shown, strict=True))
    if aliases := tuple((name, alias) for name, alias in keys if name != alias):
        places.setdefault(aliases, []).append(path)
    return {n: split_aliases(named[n], shown[alias], places, (*path, n)) for n, alias in keys}


def note_aliases(call_id: str, recorded: dict[str, Any]) -> None:
    """Keep the aliases of a recorded result for the workflow's later requests."""
    if places := recorded.get(ALIASES_KEY):
        calls = _OF_CALLS.setdefault(asyncio.get_running_loop(), {})
        by_path = {tuple(path): aliases for aliases, paths in places for path in paths}
        calls.setdefault(call_id, {}).update(by_path)


def with_aliases(messages: list[ModelMessage]) -> list[ModelMessage]:
    """Return the messages as the model gets them. The given ones do not change."""
    calls = _OF_CALLS.get(asyncio.get_running_loop())
    if not calls:
        return messages
    shown: list[Any] = list(messages)
    for index, message in enumerate(messages):
        for number, part in enumerate(message.parts):
            if (
                isinstance(part, ToolReturnPart)
                and part.tool_call_id in calls
                and not _is_reloaded(part)
            ):
                if shown[index] is message:
                    shown[index] = copy.copy(message)
                    shown[index].parts = list(message.parts)
                shown[index].parts[number] = twin = copy.copy(part)
                twin.content = _renamed(part.content, calls[part.tool_call_id], ())
    return shown


def _is_reloaded(part: ToolReturnPart) -> bool:
    """Return whether a part was read from JSON, after which a plain agent sends the names.

    Only Pydantic's parser gives a time this class of zone, and a copy of the part keeps it.
    """
    return isinstance(part.timestamp.tzinfo, TzInfo)


def _renamed(value: Any, aliases: dict[Path, dict[str, str]], path: Path) -> Any:
    if _class_of(value) is list:
        return [_renamed(item, aliases, (*path, n)) for n, item in enumerate(value)]
    if _class_of(value) is not dict:
        return value
    own = aliases.get(path, {})
    return {own.get(key, key): _renamed(item, aliases, (*path, key)) for key, item in value.items()}
