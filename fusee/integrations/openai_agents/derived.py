"""Keeps the attributes that a record derives from its fields consistent with those fields.

JSON leaves out a cached property, and an index or a total that `__post_init__` computes. A step
records only the names of those that its tool has changed. Workflow code then clears the cached
properties, and takes the others from a *rebuilt* record, which pydantic has loaded from JSON.

If the tool had set a value that differs from the rebuilt one, that value is dropped with a warning.
In a pydantic model, `DurabilityError` is raised instead.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cached_property
from typing import Any

from pydantic import TypeAdapter

from fusee.integrations.fingerprints import is_record, record_fields
from fusee.integrations.openai_agents.objects import (
    MISSING,
    Copies,
    identical,
    is_object,
    parts,
    reachable,
)


def attributes(value: Any) -> dict[str, Any]:
    """Return the attributes of a record that JSON leaves out, and none for another value."""
    if not is_record(value):
        return {}
    known, found = parts(value), record_fields(value) | _private(value)
    return {name: item for name, item in found.items() if name not in known}


def changed_attributes(record: Any, copies: Copies) -> list[str]:
    """Return the attributes in which a copy differs. Filling a cache is no change."""
    old, new = attributes(copies.original(record)), attributes(record)
    names = [*old, *(name for name in new if name not in old and not _is_cached(record, name))]
    return [n for n in names if not _agree(copies.match, new.get(n, MISSING), old.get(n, MISSING))]


class Rebuilt:
    """The attributes that the records in some fields have when pydantic builds them again."""

    def __init__(self, fields: dict[str, Any], adapters: dict[str, TypeAdapter[Any]]) -> None:
        self._records, self._links = dict[int, Any](), Copies()
        self._roots: list[Any] = []  # This keeps the objects alive, so their IDs stay distinct.
        for name, value in fields.items():
            if any(map(attributes, reachable(value))):
                with suppress(Exception):  # A validator may refuse what parallel tools have left.
                    dump = adapters[name].dump_json
                    text = dump(value, by_alias=True, round_trip=True, warnings="error")
                    self._roots.append(adapters[name].validate_json(text))
                    for one, rebuilt in _pairs(value, self._roots[-1]):
                        self._records[id(one)] = rebuilt
                        self._links.add(one, rebuilt)

    def _get(self, record: Any, name: str) -> Any:
        return attributes(self._records.get(id(record))).get(name, MISSING)

    def derives(self, record: Any, name: str) -> bool:
        """Return whether `refresh` would give an attribute the value that it has."""
        value = attributes(record).get(name, MISSING)
        return _is_cached(record, name) or _agree(identical, value, self._get(record, name))

    def refresh(self, record: Any, name: str) -> None:
        """Derive an attribute again. An index then leads to the record's own objects."""
        value = MISSING if _is_cached(record, name) else self._get(record, name)
        if value is not attributes(record).get(name, MISSING):
            _set_copy(record, name, value, self._links)

    def detach(self, snapshot: Copies) -> None:
        """Give the copies of the records their own derived data. A global stays shared."""
        for record in list(snapshot):
            for name, value in attributes(record).items():
                rebuilt = self._get(snapshot.original(record), name)
                if _is_cached(record, name):
                    is_kept = _is_value_or_index(value, snapshot)
                    _set_copy(record, name, value if is_kept else MISSING, snapshot)
                elif is_object(rebuilt) and rebuilt is not value:
                    _set_copy(record, name, value, snapshot)


def detach_like(snapshot: Copies, copies: Copies) -> None:
    """Give the copies of a snapshot their own data wherever the snapshot has its own."""
    for record in list(copies):
        for name, value in attributes(record).items():
            if snapshot.original(value) is not MISSING:
                _set_copy(record, name, value, copies)


def clear_unseen_caches(record: Any, snapshot: Copies) -> None:
    """If a record has changed, clear the caches that its copy lacked, so no tool could clear."""
    before = snapshot.copy_of(record)
    for name in attributes(record).keys() - attributes(before).keys():
        if _is_cached(record, name) and not snapshot.match(before, record):
            del vars(record)[name]


def _is_value_or_index(cached: Any, snapshot: Copies) -> bool:
    """Another cached object may be a global or a client, so the tool must compute it again."""
    if not is_object(cached):
        return not hasattr(cached, "__dict__")
    with suppress(RecursionError):
        return any(snapshot.copy_of(one) is not MISSING for one in reachable(cached))
    return False


def _pairs(value: Any, rebuilt: Any) -> Iterator[tuple[Any, Any]]:
    if is_object(value) and is_object(rebuilt):
        yield value, rebuilt
        others = parts(rebuilt)
        for key, item in parts(value).items():
            yield from _pairs(item, others.get(key))


def _agree(compare: Callable[[Any, Any], bool], a: Any, b: Any) -> bool:
    with suppress(Exception):  # An attribute may hold a cycle, or an array without a truth value.
        return a is b or compare(a, b)
    return False


def _set_copy(record: Any, name: str, value: Any, copies: Copies) -> None:
    with suppress(RecursionError):
        value = copies.make(value) if is_object(value) else value
    if name in _private(record):
        if value is not MISSING:
            _private(record)[name] = value
    elif value is not MISSING:
        object.__setattr__(record, name, value)
    elif _is_cached(record, name):
        record.__dict__.pop(name, None)


def _private(record: Any) -> dict[str, Any]:
    return getattr(record, "__pydantic_private__", None) or {}


def _is_cached(record: Any, name: str) -> bool:
    return isinstance(getattr(record.__class__, name, None), cached_property)
