"""Choose the calls of query handlers that are checked for changes to their runs (GD-5).

A check may cost more than the query. So a handler is checked in its first calls, and then in a
sample that shrinks as its state grows. A handler is always checked if its own code writes to a
variable or an object from outside, or once it has changed a run.
"""

import dis
from functools import partial
from types import CodeType, MethodType
from typing import Any

from fusee.values.codec.plan import class_of

FIRST_CALLS = 32
CALLS_PER_CHECK = 100
CALLS_PER_OBJECT = 2
"""Between two checks lie that many calls, and this many for each object that the first has seen."""
HANDLERS_MAX = 4_096
_CHANGING = frozenset({
    "add", "append", "appendleft", "clear", "discard", "extend", "get_nowait", "insert", "pop",
    "popitem", "popleft", "put_nowait", "remove", "reverse", "setdefault", "sort", "update",
})  # fmt: skip
_WRITES = ("STORE_ATTR", "DELETE_ATTR", "STORE_SUBSCR", "DELETE_SUBSCR")


class HandlerChecks:
    """When the next check of one handler is due. All runs of an engine share it."""

    __slots__ = ("_checks_left", "is_suspect", "unchecked_calls")

    def __init__(self, *, is_suspect: bool) -> None:
        self.is_suspect = is_suspect
        self.unchecked_calls = 0
        """How many calls remain before the next check."""
        self._checks_left = FIRST_CALLS

    def note_check(self, objects: int) -> None:
        """Plan the next check, after one that has seen this many objects."""
        self._checks_left = max(self._checks_left - 1, 0)
        if not (self._checks_left or self.is_suspect):
            self.unchecked_calls = CALLS_PER_CHECK + CALLS_PER_OBJECT * objects


class QueryChecks:
    """The checks of one engine's handlers."""

    __slots__ = ("by_query",)

    def __init__(self) -> None:
        self.by_query: dict[tuple[str, str, str], HandlerChecks] = {}
        """By the name and version of a workflow, and the name of its query."""

    def add(self, query: tuple[str, str, str], handler: object) -> HandlerChecks:
        """Begin to check a handler."""
        if len(self.by_query) >= HANDLERS_MAX:
            self.by_query.clear()
        checks = self.by_query[query] = HandlerChecks(is_suspect=_writes(handler))
        return checks


def _writes(handler: Any) -> bool:
    """Return whether a handler's own code changes a variable of its closure, or its object."""
    while isinstance(handler, partial):
        handler = handler.func  # pyright: ignore[reportUnknownMemberType]
    code = getattr(handler, "__code__", None)
    if not isinstance(code, CodeType):
        return getattr(handler, "__name__", "") in _CHANGING
    outer = {*code.co_freevars, *code.co_varnames[: isinstance(handler, MethodType)]}
    is_outer = was_outer = False  # Whether such an object is on top of the stack, or below a key.
    for one in dis.get_instructions(code):
        if one.opname == "STORE_DEREF" and one.argval in code.co_freevars:
            return True
        if one.opname in _WRITES and (is_outer or was_outer):
            return True
        if one.opname == "COPY" and (is_outer or was_outer) and _has_write(code):
            return True  # as in `self.count += 1`
        if one.opname == "LOAD_ATTR" and is_outer and one.argval in _CHANGING:
            return True
        names: Any = one.argval if class_of(one.argval) is tuple else (one.argval,)
        is_load = one.opname.startswith(("LOAD_DEREF", "LOAD_FAST")) and names[-1] in outer
        was_outer, is_outer = is_outer, is_load or (is_outer and one.opname == "LOAD_ATTR")
    return False


def _has_write(code: CodeType) -> bool:
    return any(one.opname in _WRITES for one in dis.get_instructions(code))
