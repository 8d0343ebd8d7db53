"""Note the state that a query handler can reach, to see afterwards whether it has changed (GD-5).

That state is what the handler's closure or object leads to: containers, iterators, and instances of
the application's classes. Other objects of libraries may change for reasons of their own. Nothing
here runs a user's code.
"""

import asyncio
import gc
import sys
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from enum import Enum, IntEnum
from functools import lru_cache, partial
from itertools import chain, count
from operator import is_, length_hint
from random import Random
from types import (
    BuiltinMethodType,
    CellType,
    FunctionType,
    GeneratorType,
    MethodType,
    SimpleNamespace,
)
from typing import Any

from fusee.sdk.source import is_application_file
from fusee.values.codec.plan import class_of
from fusee.values.main_module import workflow_modules

type Reader = Callable[[Any], Sequence[object]]

OBJECTS_MAX = 20_000
"""A snapshot has the contents of the nearest objects, until it has seen this many."""
_CLASSES_MAX = 1_024
_SCALARS = frozenset({str, int, float, bool, bytes, type(None)})
_ITERABLES: tuple[Any, ...] = ([], (), "", range(0), {}, {0: 0}.values(), {0})
_ITERATORS = tuple(class_of(iter(one)) for one in _ITERABLES)
_DICT_ITEMS: Any = vars(dict)["items"]
_PLAIN = (SimpleNamespace, asyncio.Queue, asyncio.Event)


class Change(IntEnum):
    """What a handler has done to its run."""

    NONE = 0
    CACHE = 1
    """It has filled a cached property, a private attribute or a default of a `defaultdict`."""
    STATE = 2


def _items(mapping: dict[object, object]) -> Sequence[object]:
    """Return each key and its value. No other thread can run while C code lists them."""
    return list(chain.from_iterable(_DICT_ITEMS(mapping)))


def _attributes(instance: object) -> Sequence[object]:
    return _items(object.__getattribute__(instance, "__dict__"))


_READERS: tuple[tuple[Any, Reader], ...] = (
    (dict, _items),
    ((list, tuple, set, frozenset, deque, CellType, MethodType, GeneratorType), gc.get_referents),
    (FunctionType, lambda function: function.__closure__ or ()),
    (BuiltinMethodType, lambda method: (method.__self__,)),
    (partial, lambda call: (call.func, call.args, call.keywords)),
    (_ITERATORS, lambda iterator: (length_hint(iterator),)),
    (count, lambda counter: (repr(counter),)),
    (bytearray, lambda data: (bytes(data),)),
    (Random, lambda generator: (hash(Random.getstate(generator)),)),
)


@lru_cache(maxsize=_CLASSES_MAX)
def _reader_of(cls: type[object]) -> Reader | None:
    """Return how to list the contents of an instance, or None if they are no state of a run."""
    if issubclass(cls, type | Enum | BaseException):
        return None
    for classes, reader in _READERS:
        if issubclass(cls, classes):
            return reader
    if _is_applications(cls) or issubclass(cls, _PLAIN):
        return _attributes if cls.__dictoffset__ else gc.get_referents
    return None


def _is_applications(cls: type) -> bool:
    package = cls.__module__.partition(".")[0]
    if package != "fusee" and any(package == one.partition(".")[0] for one in workflow_modules):
        return True
    names: dict[str, Any] = getattr(sys.modules.get(cls.__module__), "__dict__", {})
    return is_application_file(str(names.get("__file__") or "<unknown>"))


class Snapshot:
    """The contents of each object that some roots lead to."""

    __slots__ = ("_contents", "size")

    def __init__(self, roots: Iterable[object]) -> None:
        self._contents: dict[int, tuple[object, Reader, Sequence[object]]] = {}
        found = list(roots)
        for one in found:  # The list grows meanwhile.
            cls: type = class_of(one)
            if cls in _SCALARS or (read := _reader_of(cls)) is None:
                continue
            if (key := id(one)) not in self._contents:
                contents = read(one)
                self._contents[key] = one, read, contents
                found += contents
                if len(self._contents) >= OBJECTS_MAX:
                    break
        self.size = len(found)
        """How many objects it has seen, which is what it has cost."""

    def change(self, shared: Callable[[], Iterable[object]]) -> Change:
        """Compare with the present state. What the roots from `shared` lead to is not the run's."""
        changes = {
            key: Change.CACHE if _is_cache_filled(one, read, before, after) else Change.STATE
            for key, (one, read, before) in self._contents.items()
            if not _is_same(before, after := read(one))
        }
        if not changes:
            return Change.NONE
        others = Snapshot(shared())._contents
        return max((one for key, one in changes.items() if key not in others), default=Change.NONE)


def _is_same(before: Sequence[object], after: Sequence[object]) -> bool:
    if len(before) != len(after):
        return False
    return all(map(is_, before, after)) or all(
        old is new or (type(old) is type(new) and type(old) in _SCALARS and old == new)
        for old, new in zip(before, after, strict=True)
    )


def _is_cache_filled(
    one: object, read: Reader, before: Sequence[object], after: Sequence[object]
) -> bool:
    cls = class_of(one)
    if issubclass(cls, defaultdict):
        return _is_same(before, after[: len(before)])
    if read is not _attributes:
        return False
    old = dict(zip(before[::2], before[1::2], strict=True))
    new: dict[Any, object] = dict(zip(after[::2], after[1::2], strict=True))
    filled = (name for name, value in new.items() if name not in old or old[name] is not value)
    return old.keys() <= new.keys() and all(
        old.get(name) is None and (name.startswith("_") or _is_cached_property(cls, name))
        for name in filled
    )


def _is_cached_property(cls: type, name: str) -> bool:
    definitions = (vars(base)[name] for base in cls.__mro__ if name in vars(base))
    return hasattr(class_of(next(definitions, None)), "__get__")
