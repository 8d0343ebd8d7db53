"""What runs can be found by: `SearchKey[str]("Customer")`, set at the start or by the code.

A module-level object, like those of messages: the workflow and whoever starts it agree on the name
and the type, and the type checker refuses any other value.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from functools import cached_property
from typing import Any, Generic, Protocol, TypeVar, get_args

from fusee.base.durations import instant_us
from fusee.base.limits import ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX
from fusee.base.names import check_name
from fusee.journal.machine import Machine
from fusee.loop.evict import Evicted
from fusee.record import kinds
from fusee.record.attributes import Attribute, AttributeKind, Attributes, Changes, changed

T = TypeVar("T", str, list[str], int, float, bool, datetime)

_RESERVED = frozenset(
    (
        *("id", "run", "workflow", "version", "status", "held", "started", "closed"),
        *("parent", "schedule", "and", "or", "not"),
    )
)
"""Fields that every run has or will have, and words that cannot stand for one in a query."""
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*", re.ASCII)


class SearchChange:
    """What `SearchKey.set` and `unset` return, for `ctx.set_search` and `engine.options`."""

    __slots__ = ("attribute", "name")

    def __init__(self, name: str, attribute: Attribute | None) -> None:
        self.name = name
        self.attribute = attribute


class SearchKey(Generic[T]):
    """An attribute by which runs are found: `Total > 100`.

    T is one of str, list[str], int, float, bool and datetime.
    """

    def __init__(self, name: str) -> None:
        check_name(name, what="name of a search key")
        if not _NAME.fullmatch(name):
            raise ValueError(f"search key {name!r}: a name has letters, digits and _ only")
        if name.lower() in _RESERVED:
            raise ValueError(f"search key {name!r}: queries have that word already; choose another")
        self.name = name

    @cached_property
    def _read(self) -> Callable[[Any], Attribute]:
        alias = getattr(self, "__orig_class__", None)
        (annotation,) = get_args(alias) or (None,)
        try:
            return _READERS[annotation]
        except (KeyError, TypeError):
            raise TypeError(
                f'{self!r} has no type; write SearchKey[str]("{self.name}"), or list[str], int, '
                "float, bool or datetime"
            ) from None

    def set(self, value: T) -> SearchChange:
        """Return the change that gives a run this value.

        Raises `TypeError` for a value of another type, and `ValueError` for one over 2 KiB, a
        number that is none or has over 64 bits, and a datetime without time zone.
        """
        try:
            attribute = self._read(value)
        except (TypeError, ValueError) as error:
            raise type(error)(f"search key '{self.name}': {error}") from None
        return SearchChange(self.name, attribute)

    def unset(self) -> SearchChange:
        """Return the change that takes the value away."""
        return SearchChange(self.name, None)

    def __repr__(self) -> str:
        return f"SearchKey({self.name!r})"


def collect(changes: Iterable[SearchChange]) -> Changes:
    """Return changes by name; the last one of a name counts."""
    found: Changes = {}
    for change in changes:
        if not isinstance(change, SearchChange):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"{change!r} changes nothing; write key.set(value) or key.unset()")
        found[change.name] = change.attribute
    return found


def check_count(attributes: Attributes) -> Attributes:
    """Return the attributes of a run. Raises `ValueError` for too many."""
    if len(attributes) > ATTRIBUTES_MAX:
        raise ValueError(
            f"a run has at most {ATTRIBUTES_MAX} search attributes, and this would make"
            f" {len(attributes)}; unset some, or keep the rest in the run's own data"
        )
    return attributes


class Describer(Protocol):
    """The loaded run that says what it is found by."""

    machine: Machine

    def check_may_record(self, what: str) -> bool:
        """Raise unless code of the run is running; False: it is to have no effects."""
        ...


class Described:
    """What one run is found by, as far as its code has come."""

    __slots__ = ("_run", "attributes")

    def __init__(self, run: Describer, attributes: Attributes) -> None:
        self._run: Describer | None = run
        self.attributes = attributes

    def close(self) -> None:
        """The run has left memory: let go of it."""
        self._run = None

    def change(self, changes: Changes) -> None:
        """Number a change. Raises `ValueError` when there would be too many attributes."""
        assert self._run is not None, "a run that left memory has no context to call"
        if not self._run.check_may_record("set_search()"):
            return
        attributes = check_count(changed(self.attributes, changes))
        machine = self._run.machine
        record = kinds.Described(machine.next_position, machine.now_us, changes)
        if machine.record_immediate(record) is None:
            raise Evicted
        self.attributes = attributes


# ---------------------------------------------------------------- values


def _check_type(value: object, *wanted: type) -> None:
    if type(value) not in wanted:
        names = " or ".join(each.__name__ for each in wanted)
        raise TypeError(f"it takes {names}, not {value!r:.60}")


def _check_text(text: str) -> int:
    """Return how many bytes a text has."""
    _check_type(text, str)
    if "\0" in text:
        raise ValueError("a text without NUL characters")
    try:
        return len(text.encode())
    except UnicodeEncodeError:
        raise ValueError("the text holds a lone surrogate, which is no Unicode") from None


def _check_size(size: int) -> None:
    if size > ATTRIBUTE_BYTES_MAX:
        raise ValueError(f"{size} bytes are over the limit of {ATTRIBUTE_BYTES_MAX}")


def _text(value: str) -> Attribute:
    _check_size(_check_text(value))
    return Attribute(AttributeKind.TEXT, value)


def _list(value: list[str]) -> Attribute:
    _check_type(value, list)
    # Each item counts, also one that is empty.
    _check_size(max(sum(map(_check_text, value)), len(value)))
    return Attribute(AttributeKind.LIST, tuple(value))


def _whole(value: int) -> Attribute:
    _check_type(value, int)
    if not -(2**63) <= value < 2**63:
        raise ValueError("a whole number of at most 64 bits")
    return Attribute(AttributeKind.NUMBER, value)


def _float(value: float) -> Attribute:
    _check_type(value, float, int)
    try:
        number = float(value)
    except OverflowError:
        raise ValueError("a number of at most 64 bits") from None
    if not math.isfinite(number):
        raise ValueError(f"{value} is no number; unset it instead")
    return Attribute(AttributeKind.NUMBER, number)


def _bool(value: bool) -> Attribute:
    _check_type(value, bool)
    return Attribute(AttributeKind.BOOL, value)


def _time(value: datetime) -> Attribute:
    return Attribute(AttributeKind.TIME, instant_us(value))


_READERS: Mapping[Any, Callable[[Any], Attribute]] = {
    str: _text,
    list[str]: _list,
    int: _whole,
    float: _float,
    bool: _bool,
    datetime: _time,
}
