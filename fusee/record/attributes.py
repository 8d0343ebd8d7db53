"""Search attributes: what a run can be found by beside its own facts.

A value is kept with its kind, since a moment is a number of microseconds here and must not compare
with amounts. Whole numbers and others are one kind: people ask for `Total > 100` in either case.
"""

from __future__ import annotations

from datetime import datetime
from enum import IntEnum

import msgspec

from fusee.base.durations import instant

Shown = str | int | float | bool | tuple[str, ...] | datetime


class AttributeKind(IntEnum):
    """What compares with what."""

    TEXT = 1
    LIST = 2
    """Of texts, asked one by one."""
    NUMBER = 3
    BOOL = 4
    TIME = 5
    """Microseconds since 1970."""


class Attribute(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One value with its kind."""

    kind: int
    value: str | int | float | bool | tuple[str, ...]

    @property
    def shown(self) -> Shown:
        """The value as users know it."""
        if self.kind == AttributeKind.TIME:
            assert isinstance(self.value, int)
            return instant(self.value)
        return self.value


Attributes = dict[str, Attribute]
"""The attributes of a run, by name."""
Changes = dict[str, Attribute | None]
"""What changes at a run; None takes an attribute away."""


def changed(attributes: Attributes, changes: Changes) -> Attributes:
    """Return attributes after changes, sorted: the same bytes in whatever turns they came."""
    after: Changes = {**attributes, **changes}
    return {name: value for name, value in sorted(after.items()) if value is not None}


_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(Attributes).decode


def attributes_text(attributes: Attributes) -> str:
    """Return attributes as a run store keeps them with their run; nothing is the empty text."""
    return _encode(attributes).decode() if attributes else ""


def read_attributes(text: str) -> Attributes:
    """Return the attributes of a text."""
    return _decode(text) if text else {}


def size_bytes_of(changes: Changes) -> int:
    """Return what changes count for in the size of a journal.

    Not by an encoder, which may change: a replay has to find the same for ever (J-7).
    """
    size_bytes = 0
    for name, attribute in changes.items():
        value = None if attribute is None else attribute.value
        size_bytes += len(name.encode())
        if isinstance(value, tuple):
            size_bytes += sum(len(text.encode()) + 1 for text in value)
        else:
            size_bytes += len(value.encode()) if isinstance(value, str) else 8
    return size_bytes
