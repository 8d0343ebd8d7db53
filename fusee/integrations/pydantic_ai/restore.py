"""Gives objects the values that the journal has for them.

JSON does not say which class a value had, and a validator need not accept its own result. So only
the parts that differ are replaced. A part without a current object is built from its annotation.

- If a validator changes a built item, that change is undone. If the annotation names no class, as
  in `dict[str, Any]`, the step gets the JSON data.
- A part that cannot be built keeps its current value, and is reported.
- A dict loses the keys that the record lacks. It keeps them if they hold secrets, if it is a
  `TypedDict`, or if it is `deps` itself.
- If list items hold secret types or shared objects, only their order is restored, so that each item
  keeps its own secret. Items with other unrecorded values are matched by a unique text.
"""

import ast
import base64
import copy
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import datetime
from enum import Enum
from typing import Any

import msgspec
from pydantic import BaseModel

from fusee.integrations.pydantic_ai.deps import (
    Classes,
    describe,
    hints_of,
    holds_unrecorded,
    members_of,
    unrecorded_members,
)
from fusee.integrations.pydantic_ai.recorded_types import (
    SCALARS,
    choices_of,
    has_placeholder,
    is_typed_dict,
    is_unambiguous,
    key_type,
    part_type,
)
from fusee.integrations.pydantic_ai.values import CODEC

_MISSING = sentinel("_MISSING")
_class_of: Callable[[object], Any] = type


def _assign(owner: Any, name: Any, value: Any) -> None:
    if issubclass(_class_of(owner), dict):
        owner[name] = value
    elif isinstance(owner, msgspec.Struct):
        msgspec.structs.force_setattr(owner, name, value)
    elif isinstance(owner, BaseModel) and owner.model_extra and name in owner.model_extra:
        owner.model_extra[name] = value
    else:
        object.__setattr__(owner, name, value)


class Restorer:
    """Changes values in place until `dump` gives the recorded data for them.

    `has_same_order` says that the items of lists come from the same source as the recorded ones.
    """

    def __init__(
        self, dump: Callable[[Any], Any], shared: Classes = (), *, has_same_order: bool = False
    ) -> None:
        self._dump, self._shared, self._has_same_order = dump, shared, has_same_order
        self._may_build = True
        self.missed: list[str] = []
        """The paths of the parts whose value or class may differ from the recorded one."""
        self.mixed: list[str] = []
        """The paths of the restored parts that stand beside a current secret or shared object."""

    def restore(self, value: Any, recorded: Any, path: str, annotation: Any = None) -> Any:
        """Return the value, or what replaces it. A field that the record lacks keeps its value."""
        cls = _class_of(value)
        if issubclass(cls, self._shared):
            return value
        now = self._dump(value)
        if self._is_same(value, now, recorded):
            return value
        if _class_of(now) is _class_of(recorded) is dict and not issubclass(cls, Enum):
            return self._restore_object(value, now, recorded, path, annotation)
        if cls in (list, tuple) and _class_of(recorded) is list:
            items = self._restore_items(value, recorded, path, annotation)
            if items is not None:
                return _refill(value, cls(items))
        elif issubclass(cls, (bytes, *SCALARS)):
            loaded = self._load(cls, recorded, value)
            if loaded is not _MISSING:
                return loaded
        for target in (cls, Any) if annotation in (None, Any) else (annotation,):
            if self._can_replace(value, target):
                built = self._build(target, recorded, path)
                if built is not _MISSING:
                    return _refill(value, built)
        self.missed.append(path)
        return value

    def _restore_object(
        self, value: Any, now: Any, recorded: Any, path: str, annotation: Any
    ) -> Any:
        if (other := self._other_choice(value, recorded, path, annotation)) is not _MISSING:
            return other
        cls, reported = _class_of(value), len(self.missed)
        self._restore_members(value, now, recorded, path, annotation)
        if issubclass(cls, dict):
            if now.keys() != recorded.keys():
                self._restore_keys(value, recorded, path, annotation)
        elif self._may_build and self.missed[reported:] and self._dump(value) == now:
            with suppress(Exception):  # The class may have a serializer for the whole object.
                if _validate(cls, now, value) == value and not has_placeholder(recorded):
                    loaded = _validate(cls, recorded, value)
                    if self._dump(loaded) == recorded:
                        del self.missed[reported:]
                        return loaded
        return value

    def _load(self, target: Any, data: Any, current: Any = None) -> Any:
        """Return a new value whose JSON is `data`, or `_MISSING`."""
        with suppress(Exception):  # The application's validators may raise anything.
            loaded = _validate(target, data, current)
            if self._may_build:  # Undo what a validator has done for the second time.
                repair = Restorer(self._dump, self._shared, has_same_order=True)
                repair._may_build = False
                loaded = repair.restore(loaded, data, "", target)
                if not repair.missed:  # Its class may have gained or lost a field.
                    return loaded
            if self._is_same(loaded, self._dump(loaded), data):
                return loaded
        return _MISSING

    def _build(self, target: Any, data: Any, path: str) -> Any:
        """Return a part that has no current object, or `_MISSING`. Note it if it is uncertain."""
        if not self._may_build or has_placeholder(data):
            return _MISSING
        built = self._load(target, data)
        if built is not _MISSING and (
            not is_unambiguous(target, data) or holds_unrecorded(built, self._shared)
        ):
            self.missed.append(path)
        return built

    def _can_replace(self, value: Any, target: Any) -> bool:
        """Return whether the unrecorded parts of a value, if it has any, follow from its JSON."""
        if not holds_unrecorded(value, self._shared):
            return True
        with suppress(Exception):
            twin = _validate(target, self._dump(value), value)
            return bool(describe(twin, "", (), {}) == describe(value, "", (), {}))
        return False

    def _other_choice(self, value: Any, recorded: Any, path: str, annotation: Any) -> Any:
        """Return the recorded object if only another class of a union fits it, or `_MISSING`."""
        choices = choices_of(annotation)
        if len(choices) == 1 or _class_of(value) not in choices or has_placeholder(recorded):
            return _MISSING
        fits = [one for cls in choices if (one := self._load(cls, recorded)) is not _MISSING]
        fits = [one for one in fits if self._dump(one) == recorded] or fits
        if len(fits) != 1 or _class_of(fits[0]) in (dict, _class_of(value)):
            return _MISSING
        return self._build(_class_of(fits[0]), recorded, path)

    def _is_same(self, value: Any, now: Any, recorded: Any) -> bool:
        """Return whether two forms of a value differ at most in the order within its sets."""
        if now == recorded:
            return True
        if _unordered(now) != _unordered(recorded):
            return False
        cls = _class_of(value)
        if issubclass(cls, (set, frozenset)):
            return self._in_recorded_order(value, recorded) is not None
        if _class_of(now) is dict:
            members = {key: member for _, key, member in _keyed_members(value, now)}
            return all(self._is_same(members.get(key), now[key], recorded[key]) for key in now)
        is_sequence = issubclass(cls, (list, tuple, deque)) and len(value) == len(now)
        return is_sequence and all(map(self._is_same, value, now, recorded))

    def _in_recorded_order(self, items: Any, recorded: Any) -> list[Any] | None:
        """Return the item that each recorded one describes, or None if one has no such item."""
        alike: dict[str, list[tuple[Any, Any]]] = {}
        for item in items:
            now = self._dump(item)
            alike.setdefault(_unordered(now), []).append((item, now))
        ordered: list[Any] = []
        for data in recorded:
            candidates = alike.get(_unordered(data), [])
            index = next((n for n, one in enumerate(candidates) if self._is_same(*one, data)), None)
            if index is None:
                return None
            ordered.append(candidates.pop(index)[0])
        return ordered

    def _restore_items(
        self, items: Any, recorded: Any, path: str, annotation: Any
    ) -> list[Any] | None:
        """Return the recorded items, or None if the current ones do not help to rebuild them."""
        is_as_long, now = len(items) == len(recorded), self._dump(items)
        has_secrets = holds_unrecorded(items, self._shared)
        if has_secrets and (is_as_long or len({*map(_unordered, now)}) == len(now)):
            ordered = self._in_recorded_order(items, recorded)
            if ordered is not None:
                return ordered
        places = _places(now, recorded)
        is_unmoved = self._has_same_order and all(p in (None, n) for n, p in enumerate(places))
        if is_as_long and (len(items) == 1 or is_unmoved or not has_secrets):
            places = [*range(len(items))]
        elif has_secrets and (None in places or has_placeholder(now)):
            return None  # A position does not say whose secret an item holds.
        classes = {*map(_class_of, items)}
        restored: list[Any] = []
        for index, (place, data) in enumerate(zip(places, recorded, strict=True)):
            target = part_type(annotation, index)
            if place is None and target is Any and len(classes) == 1 and members_of(items[0]):
                target = _class_of(items[0])
                self.missed.append(f"{path}[]")  # The item may have had another class.
            if place is None:
                restored.append(self._build(target, data, f"{path}[]"))
            else:
                restored.append(self.restore(items[place], data, f"{path}[]", target))
        return None if any(item is _MISSING for item in restored) else restored

    def _restore_keys(self, owner: Any, recorded: Any, path: str, annotation: Any) -> None:
        """Give a dict the recorded keys. Keep the new ones that the current code may rely on."""
        names = dict(zip(self._dump(owner), owner, strict=False))
        has_fields = annotation is None or is_typed_dict(annotation)
        target = key_type(annotation)
        if target is Any and len(classes := {*map(_class_of, owner)}) == 1:
            target = classes.pop()
        items: dict[Any, Any] = {}
        for key, data in recorded.items():
            if key in names:
                items[names[key]] = owner[names[key]]
                continue
            item = _MISSING
            with suppress(Exception):
                name = _validate(target, key, None)
                item = self._build(part_type(annotation, key), data, f"{path}.{key}")
                if item is not _MISSING:
                    items[name] = item
            if item is _MISSING or not is_unambiguous(target, key):
                self.missed.append(f"{path}.{key}")
        unrecorded = unrecorded_members(owner, self._shared)
        kept = {
            k: v for k, v in owner.items() if k not in items and (has_fields or k in unrecorded)
        }
        if kept:
            self.missed.append(path)
        _refill(owner, items | kept)

    def _restore_serialized(self, owner: Any, name: Any, key: Any, recorded: Any) -> None:
        """Restore a field that has a serializer, if validation is the inverse of that."""
        member, now, cls = getattr(owner, name), self._dump(owner), _class_of(owner)
        readers: list[Callable[[Any], Any]] = [
            lambda data: _validate(_class_of(member), data[key], member),
            lambda data: _validate(hints_of(cls)[name], data[key], member),
            lambda data: getattr(_validate(cls, data, owner), name),
        ]
        for read in readers:
            with suppress(Exception):
                if read(now) == member:
                    _assign(owner, name, read(recorded))
                    if self._dump(owner)[key] == recorded[key]:
                        return
            _assign(owner, name, member)

    def _restore_members(
        self, owner: Any, now: Any, recorded: Any, path: str, annotation: Any
    ) -> None:
        hints, unrecorded = hints_of(_class_of(owner)), unrecorded_members(owner, self._shared)
        expected = {key: recorded[key] for key in now if key in recorded}
        is_dict = issubclass(_class_of(owner), dict)
        for name, key, member in _keyed_members(owner, now):
            if key not in expected or now[key] == recorded[key]:
                continue
            if is_dict or self._dump(member) == now[key]:
                target = part_type(annotation, key) if is_dict else hints.get(name, Any)
                restored = self.restore(member, recorded[key], f"{path}.{key}", target)
                _assign(owner, name, restored)
                expected[key] = self._dump(restored)
                if expected[key] != now[key] and unrecorded - {name}:
                    self.mixed.append(f"{path}.{key}")
            else:
                self._restore_serialized(owner, name, key, recorded)
                if getattr(owner, name) is not member and unrecorded - {name}:
                    self.mixed.append(f"{path}.{key}")
        # A computed field follows the others, and two members may hold the same object.
        after = self._dump(owner)
        members = {key: member for _, key, member in _keyed_members(owner, after)}
        for key, data in expected.items():
            member = members.get(key)
            if not any(self._is_same(member, after.get(key), one) for one in (data, recorded[key])):
                self.missed.append(f"{path}.{key}")


def _places(now: Any, recorded: Any) -> list[int | None]:
    """Return for each recorded item the index of the current item that it describes, if any.

    That is an equal item, or else the only one with which it shares a unique text, such as a name.
    """

    def marks(items: Any) -> dict[Any, int]:
        found: dict[Any, list[int]] = {}
        for index, item in enumerate(items):
            fields: Any = item.items() if _class_of(item) is dict else ()
            for mark in [_unordered(item), *(one for one in fields if _class_of(one[1]) is str)]:
                found.setdefault(mark, []).append(index)
        return {mark: indexes[0] for mark, indexes in found.items() if len(indexes) == 1}

    current = marks(now)
    pairs = {(index, current[mark]) for mark, index in marks(recorded).items() if mark in current}
    old, new = Counter(index for index, _ in pairs), Counter(place for _, place in pairs)
    places = {index: place for index, place in pairs if old[index] == new[place] == 1}
    return [places.get(index) for index in range(len(recorded))]


def _keyed_members(owner: Any, data: Any) -> Iterator[tuple[Any, Any, Any]]:
    """Yield the name of each member, its key in the owner's JSON data, and the member."""
    members: dict[Any, Any] = members_of(owner) or getattr(owner, "__dict__", {})
    if issubclass(_class_of(owner), dict) and len(owner) == len(data):
        yield from list(zip(members, data, members.values(), strict=True))
        return
    for name, member in list(members.items()):
        field = getattr(_class_of(owner), "__pydantic_fields__", {}).get(name)
        key = str(name) if str(name) in data else getattr(field, "serialization_alias", None)
        yield name, key, member


def _unordered(data: Any) -> str:
    """Return a text for JSON data that does not depend on the order within any part."""
    if _class_of(data) is dict:
        return "{" + ",".join(sorted(f"{k!r}:{_unordered(v)}" for k, v in data.items())) + "}"
    if _class_of(data) is list:
        return "[" + ",".join(sorted(map(_unordered, data))) + "]"
    return repr(data)


def _validate(target: Any, data: Any, current: Any) -> Any:
    if target is bytes:  # `deps` are recorded with their repr, and arguments as base64.
        is_repr = str(data).endswith(("'", '"'))
        return ast.literal_eval(data) if is_repr else base64.urlsafe_b64decode(data)
    loaded = CODEC.load(target, copy.deepcopy(data))
    if target is datetime and loaded.tzinfo and getattr(current, "tzinfo", None):
        return loaded.astimezone(current.tzinfo)  # The JSON has only the zone's offset.
    return loaded


def _refill(old: Any, new: Any) -> Any:
    """Return the new value, in the old container if there is one, for its other references."""
    cls = _class_of(new)
    if cls not in (list, dict, set) or not issubclass(_class_of(old), cls):
        return new
    old.clear()
    (old.extend if cls is list else old.update)(new)
    return old
