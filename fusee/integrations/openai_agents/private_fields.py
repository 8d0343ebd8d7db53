"""Keeps the private fields of a run context out of the journal.

Workflow code builds the context again on every replay, so the journal needs only a reference to
such a field. A private value is recorded only if a tool has made it, because no replay would.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import json
import re
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any

from pydantic import BaseModel, RootModel

from fusee.integrations.fingerprints import is_record, record_fields
from fusee.integrations.openai_agents.objects import excluded, reachable

_REFERENCE = "$private"


class PrivateFields:
    """The fields of dataclasses that are excluded or begin with an underscore, at a tool's call."""

    def __init__(self) -> None:
        self._data: dict[str, Any] = {}
        """By the path of each field."""
        self._paths: dict[tuple[str, str], str] = {}
        """By a field's name and its JSON text, the first path that has it."""
        self.owners: dict[str, tuple[Any, str]] = {}
        """By the path of each field, its record and its name."""

    def hide(
        self, owner: Any, key: Any, value: Any, data: Any, *, is_new: bool, path: str = ""
    ) -> Any:
        """Return the data of a value with references in place of private fields, and sorted sets.

        A set has another order in each process, so its step would seem to get another input.

        Args:
            owner: What holds the value.
            key: The value's name or index in it.
            value: The value.
            data: Its JSON data, which is changed in place.
            is_new: Whether the value comes from the tool, and not from workflow code.
            path: The path of the owner.
        """
        path = f"{path}/{key!r}"
        children = list(_members(value, data))
        if isinstance(value, set | frozenset) and children:
            children.sort(key=lambda child: json.dumps(data[child[0]]))
            data[:] = [data[index] for index, _ in children]
            children = [(index, item) for index, (_, item) in enumerate(children)]
        for name, item in children:
            data[name] = self.hide(value, name, item, data[name], is_new=is_new, path=path)
        if not is_record(owner) or isinstance(owner, BaseModel):  # Its "_id" is an alias.
            return data
        cls: Any = type(owner)
        if not (str(key).startswith("_") or key in excluded(cls)):
            return data
        identity = (key, json.dumps(data))
        if not is_new:
            self._data[path], self.owners[path] = data, (owner, key)
            self._paths.setdefault(identity, path)
        if path in self._data and json.dumps(self._data[path]) == identity[1]:
            return {_REFERENCE: path}
        # The tool may have moved the owner, as within a list.
        return {_REFERENCE: self._paths[identity]} if identity in self._paths else data

    def reveal(self, data: Any, moved: Mapping[str, str]) -> Any:
        """Invert `hide`. `moved` has the present path for a recorded one."""
        if not self._data or not isinstance(data, dict | list):
            return data
        if isinstance(data, list):
            return [self.reveal(item, moved) for item in data]
        if (path := _path_in(data)) and (path := moved.get(path, path)) in self._data:
            return self.reveal(self._data[path], {})
        return {key: self.reveal(item, moved) for key, item in data.items()}


def positional_references(data: Any) -> list[str]:
    """Return the references in JSON data whose paths lead through a position in a list."""
    return [path for one in reachable(data) if (path := _path_in(one)) and re.search(r"/\d", path)]


def _path_in(data: Any) -> str | None:
    path = data.get(_REFERENCE) if isinstance(data, dict) and len(data) == 1 else None
    return path if isinstance(path, str) else None


def _members(value: Any, data: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the parts of a value, each with its key or index in the value's JSON data."""
    if not isinstance(data, dict | list):
        return
    if isinstance(value, RootModel):
        yield from _members(value.root, data)
    elif isinstance(data, list):
        if isinstance(value, list | tuple | set | frozenset | deque) and len(value) == len(data):
            yield from enumerate(value)
    elif isinstance(value, dict):
        if len(value) == len(data):
            yield from zip(data, value.values(), strict=True)
    elif is_record(value):
        declared = getattr(type(value), "__pydantic_fields__", {})
        for name, item in record_fields(value).items():
            if (key := getattr(declared.get(name), "serialization_alias", None) or name) in data:
                yield key, item
