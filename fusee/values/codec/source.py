"""Compile the functions that check and copy the values of one type.

They run for every field of every value, so they are generated once for each type, as `dataclasses`
generates `__init__`. An expression reads the variable `item`. A function takes `value`, and
`depth`, the number of containers around it. Classes and constants enter the source only as
generated names.
"""

from collections.abc import Callable
from typing import Any, Final, NoReturn

_DEPTH_MAX: Final = 48
"""A deeper value is not simple. The general path finds cycles, and the limits of JSON parsers."""
_INT_BITS_MAX: Final = 3321
"""A larger int may have over 1,000 digits. It is not simple, because JSON parsers limit them."""

IS_INT: Final = f"type(item) is int and item.bit_length() <= {_INT_BITS_MAX}"
IS_FLOAT: Final = "type(item) is float and item - item == 0.0"
"""The difference is NaN for NaN and for infinity."""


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
    return f"if not ({condition}): give_up()"


class Source:
    """The source of some functions that may call each other."""

    def __init__(self) -> None:
        self._lines: list[str] = []
        self._globals: dict[str, Any] = {"give_up": give_up, "copy_json": copy_json}
        self._globals["new"] = object.__new__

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

    def compile(self, expression: str) -> Callable[[Any], Any]:
        """Return the function that evaluates an expression for its argument."""
        lines = [*self._lines, f"def snapshot(item, depth=0): return {expression}"]
        exec(compile("\n".join(lines), "<fusee snapshot>", "exec"), self._globals)
        function: Callable[[Any], Any] = self._globals["snapshot"]
        return function


def copy_json(value: Any, depth: int) -> Any:
    """Return a deep copy of a value that has only JSON's own types. Raises `NotSimple`."""
    cls: Any = type(value)  # pyright: ignore[reportUnknownVariableType]
    key_class: type
    if cls is dict:
        copy = value.copy()
        items, key_class = copy.items(), str
    elif cls is list:
        copy = value.copy()
        items, key_class = enumerate(copy), int
    else:
        return copy_json([value], depth)[0]
    for key, item in items:
        if type(key) is not key_class:
            raise NotSimple
        if type(item) is str:
            continue
        cls = type(item)  # pyright: ignore[reportUnknownVariableType]
        if cls is int:
            if item.bit_length() > _INT_BITS_MAX:
                raise NotSimple
        elif cls is float:
            if item - item != 0.0:
                raise NotSimple
        elif (cls is dict or cls is list) and depth < _DEPTH_MAX:
            copy[key] = copy_json(item, depth + 1) if item else cls()
        elif item is not None and cls is not bool:
            raise NotSimple
    return copy
