"""A LangGraph thread as a table of bytes, and the differences between two such tables.

The structs and the fixed keys are part of the stored format.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from fusee.record.delta import BadDelta, Delta, apply_delta, crc, make_delta

Key = tuple[str, str, int, str]
"""The checkpoint, the task, the index and the channel of a write. Other keys have no checkpoint."""
Place = tuple[str, Key]
Thread = dict[str, dict[Key, bytes]]
"""The entries of each namespace. That of the outermost graph is `ROOT`."""

ROOT: Final = ""
HEAD: Final[Key] = ("", "", 1, "")
"""The newest checkpoint of a namespace, without its values."""
ORIGIN: Final[Key] = ("", "", 2, "")
"""The position of the step that gave the thread its latest input."""
QUESTIONS: Final[Key] = ("", "", 3, "")
OUTPUT: Final[Key] = ("", "", 4, "")

_DIFF_BYTES_MIN: Final = 8192
"""Compression finds what a smaller entry repeats, and is faster."""


def value_key(channel: str) -> Key:
    """Return the key of a channel's value."""
    return ("", "", 0, channel)


class Change(msgspec.Struct, frozen=True, array_like=True):
    """A new entry, as a difference from another one. Without `delta`, the entry is deleted."""

    place: Place
    delta: Delta | None = None
    base: Place | None = None


class Patch(msgspec.Struct, frozen=True, array_like=True):
    """Changes in the order in which they apply: a later one may build on an earlier one."""

    base_length: int
    """The number of entries in the root namespace before the changes."""
    changes: list[Change]


_decode = msgspec.msgpack.Decoder(Patch).decode


def copy_of(thread: Thread) -> Thread:
    """Return a copy that later changes of the thread do not affect."""
    return {namespace: dict(entries) for namespace, entries in thread.items()}


def make_patch(old: Thread, new: Thread, places: Iterable[Place] | None = None) -> bytes:
    """Give `old` the entries that `new` has at these places, or at all; return the patch for it."""
    if places is None:
        places = sorted({*_places_of(old), *_places_of(new)})
    base_length = len(old.get(ROOT, ()))
    changes: list[Change] = []
    deleted: list[Place] = []
    for place in places:
        data = _entry(new, place)
        if data == _entry(old, place):
            continue
        if data:
            changes.append(_smallest_change(old, place, data))
            _set(old, place, data)
        else:
            deleted.append(place)  # Last, because it may serve as a base.
    for place in deleted:
        changes.append(Change(place))
        _set(old, place, b"")
    return msgspec.msgpack.encode(Patch(base_length, changes))


def apply_patch(thread: Thread, stored: bytes) -> None:
    """Change a thread as `make_patch` has. Raises `BadDelta` if the patch is of another thread."""
    patch = _decode(stored)
    if patch.base_length != len(thread.get(ROOT, ())):
        raise BadDelta("the patch is of another thread")
    for change in patch.changes:
        base = _entry(thread, change.base) if change.base else b""
        _set(thread, change.place, apply_delta(change.delta, base) if change.delta else b"")


def _smallest_change(thread: Thread, place: Place, data: bytes) -> Change:
    best = Change(place, Delta(0, len(data), crc(data), [data]))
    copied_bytes = 0
    if len(data) >= _DIFF_BYTES_MIN:
        for base in _bases(thread, place):
            delta = make_delta(0, _entry(thread, base), data, crc)
            if delta.copied_bytes > copied_bytes:
                best, copied_bytes = Change(place, delta, base), delta.copied_bytes
            if len(data) - copied_bytes < len(data) // 4:
                break
    return best


def _bases(thread: Thread, place: Place) -> Iterator[Place]:
    """Yield the entries that a new one may repeat. A subgraph or a `Send` copies the state."""
    root = thread.get(ROOT, {})
    near = dict.fromkeys([place, (ROOT, value_key(place[1][3]))])
    yield from (base for base in near if _entry(thread, base))
    if root and (longest := (ROOT, max(root, key=lambda key: len(root[key])))) not in near:
        yield longest


def _places_of(thread: Thread) -> Iterator[Place]:
    return ((namespace, key) for namespace, entries in thread.items() for key in entries)


def _entry(thread: Thread, place: Place) -> bytes:
    entries = thread.get(place[0])
    return entries.get(place[1], b"") if entries else b""


def _set(thread: Thread, place: Place, data: bytes) -> None:
    entries = thread.setdefault(place[0], {})
    if data:
        entries[place[1]] = data
    else:
        entries.pop(place[1], None)
        if not entries:
            del thread[place[0]]
