"""Search attributes: the values that an application attaches to a run in order to find it.

Each value is stored with its kind, because a time is stored as microseconds and must not be
compared with numbers. Ints and floats are one kind, so that `Total > 100` matches both.
"""

from datetime import datetime
from enum import IntEnum
from typing import Any

import msgspec

from fusee.base.durations import instant
from fusee.record.schedules import SCHEDULE

Shown = str | int | float | bool | tuple[str, ...] | datetime

PARENT = "parent"
"""The attribute that the run store gives every child: the workflow ID of its parent."""
DISMISSED = "fusee.dismissed"
"""The attribute that the run store gives a failed run while it is dismissed (RS-50)."""


class AttributeKind(IntEnum):
    """The type of a search attribute. Only values of the same kind can be compared."""

    TEXT = 1
    LIST = 2
    """A list of strings. A query tests each item separately."""
    NUMBER = 3
    BOOL = 4
    TIME = 5
    """Microseconds since 1970."""


class Attribute(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The value of one search attribute, with its kind."""

    kind: int
    value: str | int | float | bool | tuple[str, ...]

    @property
    def shown(self) -> Shown:
        """The value as users see it: a time is a `datetime`."""
        if self.kind == AttributeKind.TIME:
            assert isinstance(self.value, int)
            return instant(self.value)
        return self.value


Attributes = dict[str, Attribute]
"""The attributes of a run, by name."""
Changes = dict[str, Attribute | None]
"""Changes to a run's attributes, by name. None removes an attribute."""


def changed(attributes: Attributes, changes: Changes) -> Attributes:
    """Return the attributes with the changes applied, sorted so that the encoding is canonical."""
    after: Changes = {**attributes, **changes}
    return {name: value for name, value in sorted(after.items()) if value is not None}


def values_of(attributes: Attributes) -> dict[str, Any]:
    """Return the values that the application has set, with the types that it gave them."""
    return {
        name: list(one.value) if isinstance(one.value, tuple) else one.shown
        for name, one in sorted(attributes.items())
        if name not in (PARENT, SCHEDULE, DISMISSED)
    }


_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(Attributes).decode


def attributes_text(attributes: Attributes) -> str:
    """Return attributes as the JSON that the run store keeps, or "" if there are none."""
    return _encode(attributes).decode() if attributes else ""


def read_attributes(text: str) -> Attributes:
    """Return the attributes that `attributes_text` has encoded."""
    return _decode(text) if text else {}


def size_bytes_of(changes: Changes) -> int:
    """Return how many bytes the changes add to the size of a journal.

    This does not use an encoder, whose output may change: every future replay must compute the same
    size (J-7).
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
