"""Rules for attributes that are not fields: private ones, and those that a hook sets.

A class may compute such an attribute from the clock or the environment, so the writer stores it
whenever it can. One that cannot be stored is accepted only if `is_recreated` says so.
"""

import gc
import io
from collections import deque
from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import cached_property
from types import FunctionType, ModuleType
from typing import Any

from fusee.values.codec.exact import without_whole_marks
from fusee.values.codec.losses import is_resource_class
from fusee.values.codec.plan import SCALARS, Plan, class_of
from fusee.values.codec.scalars import write

_RESOURCE_DEPTH = 2
"""How many levels of objects inside a resource are compared."""


def extra_attributes(instance: Any, fields: Collection[str]) -> dict[str, Any]:
    """Return the entries of an instance's `__dict__` that are neither fields nor caches."""
    return {
        name: item
        for name, item in getattr(instance, "__dict__", {}).items()
        if not (name in fields or name.startswith("__"))
        and not isinstance(getattr(class_of(instance), name, None), cached_property)
    }


def read_attribute(plan: Plan, raw: Any, recreated: Any) -> Any:
    """Return a stored attribute. An equal recreated one is kept, since it may refer to fields."""
    with suppress(Exception):
        # A value may have been stored without the marks that the present level writes.
        if without_whole_marks(write(plan.lower(recreated))) == without_whole_marks(write(raw)):
            return recreated
    return plan.lift(raw)


def is_recreated(original: Any, copy: Any, field_values: Iterable[Any]) -> bool:
    """Return whether a reader may use the `copy` that the class makes, in place of `original`.

    That holds for a resource such as a lock or a client, a shared object such as a logger, a part
    of the instance's `field_values`, and containers of those.
    """
    parts: set[int] = set()
    todo = list(field_values)
    while todo:
        item = todo.pop()
        if id(item) not in parts and not isinstance(item, (type, ModuleType, FunctionType)):
            parts.add(id(item))
            todo += gc.get_referents(item)
    return _is_equivalent(original, copy, parts, _RESOURCE_DEPTH)


def _is_equivalent(original: Any, copy: Any, parts: set[int], depth: int) -> bool:
    cls = class_of(original)
    if type(copy) is not cls:
        return False
    if issubclass(cls, (dict, list, tuple, deque)):
        if issubclass(cls, dict):
            if list(original) != list(copy):
                return False
            original, copy = original.values(), copy.values()
        pairs = zip(original, copy, strict=True)
        return len(original) == len(copy) and all(_is_equivalent(*p, parts, depth) for p in pairs)
    if original is copy and (original is None or cls not in SCALARS):
        return True
    if hasattr(original, "__qualname__"):  # a function, a method or a class
        return bool(original.__qualname__ == copy.__qualname__)
    if issubclass(cls, (set, frozenset)) and parts.issuperset(map(id, original)):
        return is_equal(original, copy)
    if not (depth < _RESOURCE_DEPTH or id(original) in parts or _is_resource(original)):
        return False
    if any("__eq__" in vars(base) for base in cls.__mro__[:-1]):
        return is_equal(original, copy)
    states = (object.__getstate__(one) for one in (original, copy))
    return depth == 0 or _is_equivalent(next(states), next(states), parts, depth - 1)


def _is_resource(value: object) -> bool:
    # A file's content and position cannot be compared.
    return not isinstance(value, io.IOBase) and is_resource_class(class_of(value))


def is_equal(original: Any, copy: Any) -> bool:
    """Return `original == copy`, or False if that has no single answer, as for arrays."""
    try:
        return bool(original == copy)
    except Exception:
        return False
