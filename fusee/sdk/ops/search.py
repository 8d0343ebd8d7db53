"""Search keys, such as `SearchKey[str]("Customer")`, and the search attributes of a loaded run.

Like a signal, a key is a module-level object. The workflow and its callers share it, so they agree
on the name, and a type checker can reject a wrong value.
"""

import math
import re
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from functools import cached_property
from typing import Any, Generic, Protocol, TypeVar, cast, get_args

from fusee.base.durations import instant_us
from fusee.base.limits import ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX
from fusee.base.names import check_name
from fusee.base.patterns import lazy_pattern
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
"""The built-in fields of a run, including future ones, and the keywords of the query language."""
_NAME = lazy_pattern(r"[A-Za-z_][A-Za-z0-9_]*", re.ASCII)


class SearchChange:
    """A change of one search attribute, made by `SearchKey.set` or `SearchKey.unset`.

    Pass it to `ctx.set_search` or `engine.options`.
    """

    __slots__ = ("attribute", "name")

    def __init__(self, name: str, attribute: Attribute | None) -> None:
        self.name = name
        self.attribute = attribute


class SearchKey(Generic[T]):
    """The name and the type of a search attribute, for queries such as `Total > 100`.

    Define it at module level, as in `total = fusee.SearchKey[int]("Total")`. The type is `str`,
    `list[str]`, `int`, `float`, `bool` or `datetime`.

    Args:
        name: The attribute's name in queries: letters, digits and underscores.

    Raises:
        ValueError: If the name is invalid or reserved.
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
        except KeyError, TypeError:
            raise TypeError(
                f'{self!r} has no type; write SearchKey[str]("{self.name}"), or list[str], int, '
                "float, bool or datetime"
            ) from None

    def set(self, value: T) -> SearchChange:
        """Return the change that sets the attribute.

        Args:
            value: The new value.

        Raises:
            TypeError: If the value has another type than the key.
            ValueError: If the value is larger than 2 KiB, a number is not finite or needs more than
                64 bits, or a datetime has no time zone.
        """
        try:
            attribute = self._read(value)
        except (TypeError, ValueError) as error:
            raise type(error)(f"search key '{self.name}': {error}") from None
        return SearchChange(self.name, attribute)

    def unset(self) -> SearchChange:
        """Return the change that removes the attribute."""
        return SearchChange(self.name, None)

    def __repr__(self) -> str:
        return f"SearchKey({self.name!r})"


def collect(changes: Iterable[SearchChange]) -> Changes:
    """Return the changes by name. The last change of a name wins."""
    found: Changes = {}
    for change in changes:
        if not isinstance(change, SearchChange):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"{change!r} changes nothing; write key.set(value) or key.unset()")
        found[change.name] = change.attribute
    return found


def check_count(attributes: Attributes) -> Attributes:
    """Return the attributes unchanged. Raises `ValueError` if there are too many."""
    if len(attributes) > ATTRIBUTES_MAX:
        raise ValueError(
            f"a run has at most {ATTRIBUTES_MAX} search attributes, and this would make"
            f" {len(attributes)}; unset some, or keep the rest in the run's own data"
        )
    return attributes


class AttributeOwner(Protocol):
    """The activation whose search attributes are changed."""

    machine: Machine

    def check_may_record(self, what: str) -> bool:
        """Raise unless the run's code is executing. Return False if the call must do nothing."""
        ...


class RunAttributes:
    """The search attributes of one run, at the point that its code has reached."""

    __slots__ = ("_run", "attributes", "recorded")

    def __init__(self, run: AttributeOwner, attributes: Attributes) -> None:
        self._run: AttributeOwner | None = run
        self.attributes = attributes
        """What today's code has set. A run that continues this one starts with them."""
        self.recorded = attributes
        """What the journal has. The code reads these, so that a replay reads the same (J-2)."""

    def close(self) -> None:
        """Drop the reference to the activation, which has left memory."""
        self._run = None

    def change(self, changes: Changes) -> None:
        """Record a change. Raises `ValueError` if the run would have too many attributes."""
        assert self._run is not None, "a run that left memory has no context to call"
        if not self._run.check_may_record("set_search()"):
            return
        attributes = check_count(changed(self.attributes, changes))
        machine = self._run.machine
        record = kinds.Described(machine.next_call, machine.now_us, changes)
        if (stored := machine.record_immediate(record)) is None:
            raise Evicted
        is_same = self.recorded is self.attributes and stored is record
        self.recorded = attributes if is_same else changed(self.recorded, stored.changes)
        self.attributes = attributes

    def read[T: (str, list[str], int, float, bool, datetime)](self, key: SearchKey[T]) -> T | None:
        """Return the value of a key, or None. Raises `TypeError` if it has another type."""
        if not isinstance(key, SearchKey):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f'get_search takes a key, such as SearchKey[str]("Name"), not {key!r}')
        convert = key._read  # pyright: ignore[reportPrivateUsage]
        if (attribute := self.recorded.get(key.name)) is None:
            return None
        value: Any = (
            list(attribute.value) if isinstance(attribute.value, tuple) else attribute.shown
        )
        if convert is _whole and type(value) is float and value.is_integer():
            value = int(value)  # Whole numbers and floats are one kind of attribute.
        try:
            typed = convert(value)
        except TypeError, ValueError:
            raise TypeError(
                f"the search attribute '{key.name}' is {value!r:.60}, which does not have the type"
                " of its key; read it with a key of the type that it was set with"
            ) from None
        return cast("T", typed.value if convert is _float else value)


# ---------------------------------------------------------------- values


def _check_type(value: object, *wanted: type) -> None:
    if type(value) not in wanted:
        names = " or ".join(each.__name__ for each in wanted)
        raise TypeError(f"it takes {names}, not {value!r:.60}")


def _check_text(text: str) -> int:
    """Validate a string, and return its length in bytes."""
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
    # The number of items is limited too, because they may be empty.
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
