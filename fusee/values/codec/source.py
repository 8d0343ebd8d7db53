"""Compile the functions that check and copy the values of one type.

They run for every field of every value, so they are generated once for each type, as `dataclasses`
generates `__init__`. An expression reads the variable `item`. A function takes `value`, and
`depth`, the number of containers around it. Classes and constants enter the source only as
generated names. A line that begins with `if COPIES:` is left out if only the JSON is of use.
"""

import re
from collections.abc import Callable
from gc import get_referents
from math import isfinite
from typing import Any, Final, NoReturn

_DEPTH_MAX: Final = 48
"""A deeper value is not simple. The general path finds cycles, and the limits of JSON parsers."""
_INT_BITS_MAX: Final = 3321
"""A larger int may have over 1,000 digits. It is not simple, because JSON parsers limit them."""
_SMALL: Final = 2**30 - 1
"""Python compares ints up to this size faster than it calls a method."""
_BULK_MIN: Final = 16
"""For a shorter list, a check of all items at once is slower than one of each item."""
_NUMBERS: Final = frozenset((int, float))
_SCALARS: Final = _NUMBERS | {str, bool, type(None)}

IS_INT: Final = (
    f"type(item) is int and (-{_SMALL} < item < {_SMALL} or item.bit_length() <= {_INT_BITS_MAX})"
)
IS_FLOAT: Final = "type(item) is float and item - item == 0.0"
"""The difference is NaN for NaN and for infinity."""
COPY_ANY: Final = "(item if type(item) is str else copy_json(item, depth))"


class NotSimple(Exception):
    """A type or a value needs the general path."""


def give_up() -> NoReturn:
    """Raise `NotSimple`, also from within an expression."""
    raise NotSimple


def require(condition: object) -> None:
    """Raise `NotSimple` unless the condition holds."""
    if not condition:
        raise NotSimple


def unless(condition: str) -> str:
    """Return the statement that does what `require` does."""
    return f"if not ({condition}): raise NotSimple"


class Source:
    """The source of some functions that may call each other."""

    def __init__(self) -> None:
        self._lines: list[str] = []
        self._globals: dict[str, Any] = {"give_up": give_up, "NotSimple": NotSimple}
        self._globals["new"] = object.__new__
        self._globals |= {"copy_json": copy_json, "copy_dict": copy_dict, "copy_list": copy_list}

    def name(self, thing: Any = None) -> str:
        """Return a new global name for an object, or for a function that is defined later."""
        name = f"_{len(self._globals)}"
        self._globals[name] = thing
        return name

    def define(self, name: str, cls: type, body: list[str]) -> None:
        """Add a function for values of exactly one class."""
        check = unless(f"type(value) is {self.name(cls)} and depth < {_DEPTH_MAX}")
        self._lines.append(f"def {name}(value, depth):")
        self._lines += [f"    {line}" for line in (check, "depth += 1", *body)]

    def compile(self, expression: str, copies: bool) -> Callable[[Any], Any]:
        """Return the function that evaluates an expression for its argument."""
        lines = [*self._lines, f"def snapshot(item, depth=0): return {expression}"]
        text = re.sub(r"(?m)^( *)if COPIES:", rf"\1if {copies}:", "\n".join(lines))
        exec(compile(text, "<fusee snapshot>", "exec"), names := self._globals.copy())
        function: Callable[[Any], Any] = names["snapshot"]
        return function


def copy_json(value: Any, depth: int) -> Any:
    """Return a deep copy of a value that has only JSON's own types. Raises `NotSimple`."""
    cls: Any = type(value)  # pyright: ignore[reportUnknownVariableType]
    if cls is dict:
        return copy_dict(value, depth)
    if cls is list:
        return copy_list(value, depth)
    if cls is int:
        is_simple = value.bit_length() <= _INT_BITS_MAX
    elif cls is float:
        is_simple = value - value == 0.0
    else:
        is_simple = value is None or cls is bool or cls is str
    return value if is_simple else give_up()


def copy_dict(value: Any, depth: int) -> dict[str, Any]:
    """Do the same for a value that must be a dict. The commonest items cost no call."""
    if type(value) is not dict or depth >= _DEPTH_MAX:
        raise NotSimple
    copy: dict[Any, Any] = value.copy()  # pyright: ignore[reportUnknownVariableType]
    for key, item in copy.items():
        if type(key) is not str:
            raise NotSimple
        if type(item) is str or item is None or (type(item) is int and 0 <= item < _SMALL):
            continue
        if type(item) is list:
            copy[key] = copy_list(item, depth + 1) if item else []
        elif type(item) is dict:
            copy[key] = copy_dict(item, depth + 1)
        elif type(item) is not float or item - item != 0.0:
            copy_json(item, depth)
    return copy


def copy_list(value: Any, depth: int) -> list[Any]:
    """Do the same for a value that must be a list."""
    if type(value) is not list or depth >= _DEPTH_MAX:
        raise NotSimple
    depth += 1
    items: Any = value.copy()  # pyright: ignore[reportUnknownVariableType]
    if len(items) >= _BULK_MIN:
        if type(items[0]) is not dict and _are_scalars(items):
            return items  # type: ignore[no-any-return]
        if type(items[0]) is dict and (rows := _copy_rows(items)):
            return rows
    return [
        item
        if type(item) is str
        else copy_dict(item, depth)
        if type(item) is dict
        else copy_json(item, depth)
        for item in items
    ]


def _copy_rows(rows: list[Any]) -> list[Any] | None:
    """Return the copy of a list of dicts that hold only JSON's scalars, or else None."""
    if not _SCALARS.issuperset(map(type, rows[0].values())) or {*map(type, rows)} != {dict}:
        return None
    rows = [row.copy() for row in rows]
    items = get_referents(*rows)  # It also has the keys of a dict, unless all are exactly `str`.
    width = len(rows[0]) or 1  # Any width gives the same result, but a column has few classes.
    columns = (items[start::width] for start in range(width))
    return rows if len(items) == sum(map(len, rows)) and all(map(_are_scalars, columns)) else None


def _are_scalars(items: list[Any]) -> bool:
    """Return True only if all items are simple scalars. An int of over 308 digits raises."""
    classes = {*map(type, items)}
    if not classes <= _SCALARS:
        return False
    if classes.isdisjoint(_NUMBERS):
        return True
    numbers = items if classes <= _NUMBERS else [n for n in items if type(n) in _NUMBERS]
    return isfinite(sum(numbers, 0.0))
