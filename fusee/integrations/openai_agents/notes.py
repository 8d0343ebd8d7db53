"""Records what pydantic's JSON does not say about a tool's values.

JSON cannot tell an assignment from a change in place, or one object from two equal ones, and it
loses details such as a time zone. A step therefore reads its JSON back, and records a *note* on
each difference. A note is a dict with some of these keys:

    from   the identity that the object had before the tool ran, or None if it is new; without
           this key, the object is the one that its owner held under the same key
    same   the path of an earlier value in this record that is the same object
    kept   the value is the one that its owner held under the same key
    value  the value, tagged
    enum   the module and the name of the value's class, if the context had no member of it
    empty  an empty container of the object's class, tagged
    keys   the keys of a dict, tagged
    set    the fields of a model that count as set
    parts  the notes on its parts, by their labels
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import copy
import sys
from collections import deque
from contextlib import suppress
from enum import Enum
from typing import Any

from pydantic import BaseModel

from fusee.integrations.fingerprints import is_record
from fusee.integrations.openai_agents.identities import Identities
from fusee.integrations.openai_agents.objects import (
    MISSING,
    Copies,
    fill,
    identical,
    is_object,
    labelled,
    mark_set,
    parts,
    reachable,
)
from fusee.integrations.openai_agents.tagged import decode, encode


class Notes:
    """Writes or reads the notes of one record.

    Attributes:
        origins: For each object of the tool, the object in `before` for which it stands. Writing
            uses it, and reading fills it.
        identities: Those of the objects in `before`.
        has_unknown: Whether reading has met an identity that `before` lacks.
    """

    def __init__(
        self, before: dict[str, Any], origins: Copies, shape: list[str] | None = None
    ) -> None:
        self.origins, self.identities = origins, Identities(before, shape)
        self.has_unknown = False
        self._written: dict[int, str] = {}
        self._read: dict[str, Any] = {}
        self._enums: dict[str, Any] = {
            type(one).__qualname__: type(one)
            for value in reachable(before)
            for one in (value if isinstance(value, dict | set | frozenset) else [value])
            if isinstance(one, Enum)
        }

    def write(
        self, path: str, value: Any, loaded: Any, held: Any = MISSING, owner: Any = None
    ) -> dict[str, Any]:
        """Return the note with which `read` comes closest to `value`.

        Args:
            path: Where the value is.
            value: What the tool has left there.
            loaded: What its JSON gives back.
            held: What was there before the tool ran.
            owner: What holds the value. The identity of a record covers those of its fields.
        """
        note: dict[str, Any] = {}
        if is_object(value):
            if self._written.setdefault(id(value), path) != path:
                return {"same": self._written[id(value)]}
            origin = self.origins.original(value)
            is_implied = (
                origin is held and owner is not None and (origin is MISSING or is_record(owner))
            )
            if not is_implied:
                note["from"] = self.identities.of(origin)
            held = origin
        if isinstance(value, set) or not _same_kind(value, loaded):
            if not identical(value, loaded):
                note |= {"kept": True} if identical(value, held) else self._tag("value", value)
                if not note and isinstance(value, Enum):
                    name = [type(value).__module__, type(value).__qualname__]
                    note = {"enum": name} if _member(name, loaded) is value else {}
            return note
        if isinstance(value, BaseModel) and value.model_fields_set != loaded.model_fields_set:
            note["set"] = sorted(value.model_fields_set)
        if isinstance(value, dict) and not identical(list(value), list(loaded)):
            note |= self._tag("keys", list(value))
        if held is MISSING and (type(value) is not type(loaded) or isinstance(value, deque)):
            note |= self._tag("empty", fill(copy.copy(value), value, {}))
        old, copies = _named_parts(held), {label: item for label, _, item in labelled(loaded)}
        for label, key, item in labelled(value):
            others = copies.get(label, MISSING), old.get(key, MISSING)
            if inner := self.write(f"{path}/{label}", item, *others, value):
                note.setdefault("parts", {})[label] = inner
        return note

    def _tag(self, key: str, value: Any) -> dict[str, Any]:
        with suppress(ValueError):
            decode(data := encode(value, self._enums), self._enums)
            return {key: data}
        return {}

    def read(self, path: str, note: dict[str, Any], loaded: Any, held: Any = MISSING) -> Any:
        """Return the value that a note describes. After a deploy, an unknown object is new."""
        if "same" in note:
            return self._read.get(note["same"], loaded)
        if "from" in note:
            held = self.identities.find(note["from"])
            self.has_unknown |= held is MISSING and note["from"] is not None
        if "value" in note:
            loaded = decode(note["value"], self._enums)
        elif "enum" in note:
            loaded = _member(note["enum"], loaded)
            self.has_unknown |= not isinstance(loaded, Enum)
        elif "kept" in note and held is not MISSING:
            loaded = held
        if not is_object(loaded):
            return loaded
        if not _same_kind(held, loaded) or self.origins.copy_of(held) is not MISSING:
            held = MISSING
        if "keys" in note:
            keys = decode(note["keys"], self._enums)
            loaded = dict(zip(keys, parts(loaded).values(), strict=True))
        old, inner = _named_parts(held), note.get("parts", {})
        added = self.identities.added_fields(held)
        items = {
            key: self.read(f"{path}/{label}", inner.get(label, {}), item, old.get(key, MISSING))
            for label, key, item in labelled(loaded)
            if key not in added
        }
        for name, item in added.items():
            items[name] = self.origins.make(item)
        like = loaded if held is MISSING else held
        target = decode(note["empty"], self._enums) if "empty" in note else copy.copy(like)
        value = self._read[path] = fill(target, loaded, items)
        if "set" in note and isinstance(value, BaseModel):
            mark_set(value, note["set"])
        if held is not MISSING:
            self.origins.add(value, held)
        return value


def _member(name: list[str], value: Any) -> Any:
    """Return the member of an enum, or else the plain value. A journal never causes an import."""
    found: Any = sys.modules.get(name[0])
    for attribute in name[1].split("."):
        found = getattr(found, "__dict__", {}).get(attribute)
    with suppress(ValueError):
        if isinstance(found, type) and issubclass(found, Enum):
            return found(value)
    return value


def _named_parts(value: Any) -> dict[Any, Any]:
    """Return the parts of a record or a dict. A replay may have others at a list's positions."""
    return parts(value) if is_record(value) or isinstance(value, dict) else {}


def _same_kind(a: Any, b: Any) -> bool:
    """Return whether one object can take the contents of the other."""
    if not (is_object(a) and is_object(b)):
        return False
    if is_record(a) or is_record(b):
        return type(a) is type(b)
    return any(isinstance(a, c) and isinstance(b, c) for c in (dict, list, tuple, set, deque))
