"""Names the objects of a run context, so that a replay finds the same object or none.

A deploy or another hash seed can reorder a list or a dict, so a position identifies nothing. The
*identity* of an object is a digest of its contents and of all the paths that lead to it. A path
consists of field names, dict keys, and the contents of list items. Only objects that agree in all
of that are told apart by their order. Private fields are left out, because they may hold secrets.

An object that field names and dict keys alone lead to may have other contents in a replay. Its
identity therefore also lists its paths, and finds the one object on which the remaining ones agree.

A recorded change applies to a replay's context as follows:

- If a dict or a list has another order, the same objects change, unless the list is inside another
  list. A container that the tool changed itself gets its recorded order.
- An object under a field name or dict key gets the recorded contents, whatever it has now.
- If a list item has other contents, or one object has become several, a copy of the recorded value
  takes that place, with a warning. The copy takes its private fields from the item now at its
  position. If there is none, or it is known to be another item, `DurabilityError` is raised.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import hashlib
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from pydantic_core import to_json

from fusee.integrations.fingerprints import is_record
from fusee.integrations.openai_agents.objects import MISSING, is_object, parts


class Identities:
    """The identities of the objects in the fields of a context.

    Attributes:
        shape: The dotted names of the fields that the identities cover. A replay passes the
            recorded shape, so that a field that a deploy has added changes no identity.
    """

    def __init__(self, fields: dict[str, Any], shape: list[str] | None = None) -> None:
        self.shape, self._is_replay = set(shape or ()), shape is not None
        self._paths: dict[int, set[str]] = {}
        self._named: set[int] = set()
        self._at_path: dict[str, dict[int, Any]] = {}
        self._covered: dict[int, list[tuple[Any, Any, str]]] = {}
        self._objects: dict[str, Any] = {}
        self._names: dict[int, tuple[str, int]] = {}
        self._counts: Counter[str] = Counter()
        names = [name for name in sorted(fields) if is_object(fields[name]) and self._covers(name)]
        for name in names:
            self._visit(fields[name], name, name, is_named=True)
        for name in names:
            self._identify(fields[name])

    def of(self, value: Any) -> str | None:
        """Return the identity of an object, if it has one."""
        name = self._names.get(id(value))
        if name is None:
            return None
        paths = sorted(self._paths[id(value)]) if id(value) in self._named else []
        return ":".join([f"{name[0]}{name[1] or ''}", *paths])

    def find(self, identity: str | None) -> Any:
        """Return the object with an identity, or `MISSING`."""
        if identity is None or identity in self._objects:
            return self._objects.get(identity or "", MISSING)
        places = [self._at_path[path] for path in paths_of(identity) if path in self._at_path]
        first = places[0] if places else {}
        found = [one for key, one in first.items() if all(key in place for place in places)]
        return found[0] if len(found) == 1 else MISSING

    def added_fields(self, value: Any) -> dict[str, Any]:
        """Return the fields of a record that its class lacked when the shape was recorded."""
        if not is_record(value) or id(value) not in self._covered:
            return {}
        known = {key for key, _, _ in self._covered[id(value)]}
        return {k: item for k, item in parts(value).items() if k not in known}

    def _covers(self, field: str) -> bool:
        if not self._is_replay:
            self.shape.add(field)
        return field in self.shape

    def _members(self, value: Any, field: str) -> Iterator[tuple[Any, Any, str]]:
        """Yield each covered part between its key, which is None in a sequence, and its field."""
        if is_record(value):
            for name, item in sorted(parts(value).items()):
                if self._covers(f"{field}.{name}"):
                    yield name, item, f"{field}.{name}"
        elif isinstance(value, dict):
            for key, item in value.items():
                yield self._contents(key, "key" if _is_private(field) else field), item, field
        else:
            yield from ((None, item, field) for item in value)

    def _contents(self, value: Any, field: str) -> str:
        if _is_private(field):
            return ""
        if is_object(value) or isinstance(value, frozenset):
            found = [f"{key}:{self._contents(*part)}" for key, *part in self._members(value, field)]
            return digest_of(sorted(found) if isinstance(value, dict | set | frozenset) else found)
        with suppress(ValueError):  # Otherwise only the field's own serializer knows the class.
            return to_json(value, bytes_mode="hex").decode()
        return type(value).__name__

    def _visit(self, value: Any, field: str, path: str, *, is_named: bool) -> None:
        is_singleton = isinstance(value, tuple) and not value
        place = "" if is_singleton else digest_of([path])
        self._paths.setdefault(id(value), set()).add(place)
        self._at_path.setdefault(place, {})[id(value)] = value
        if is_named:
            self._named.add(id(value))
        members = list(self._members(value, field))
        self._covered.setdefault(id(value), members)
        for key, item, inner in members:
            if is_object(item) and not isinstance(value, set):
                below = f"{path}/{key or self._contents(item, inner)}"
                self._visit(item, inner, below, is_named=is_named and key is not None)

    def _identify(self, value: Any) -> str:
        if id(value) not in self._names:
            found = []
            for key, item, field in self._covered[id(value)]:
                is_known = id(item) in self._covered
                digest = self._identify(item) if is_known else self._contents(item, field)
                if not _is_private(field):
                    found.append(f"{key}:{digest}")
            digest = digest_of([sorted(self._paths[id(value)]), sorted(found)])
            self._names[id(value)] = digest, self._counts[digest]
            self._counts[digest] += 1
            self._objects[str(self.of(value))] = value
        return self._names[id(value)][0]


def paths_of(identity: str) -> list[str]:
    """Return the digests of an object's paths, or none if each one leads through a list."""
    return identity.split(":")[1:]


def _is_private(field: str) -> bool:
    return "._" in f".{field}"


def digest_of(texts: list[Any]) -> str:
    """Return a short digest that is the same in every process."""
    return hashlib.sha256(ascii(texts).encode()).hexdigest()[:12]
