"""Find the lists and sets that a tool changes without reading them.

Parallel tools that add the same member have often both decided on a stale value. A tool that only
notes something, such as its own name, has not, so its change can be merged.
"""

from __future__ import annotations

import dis
import inspect
from contextlib import suppress
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Any

_WRITES = frozenset({"add", "append", "discard", "extend", "update"})
_NAMING = frozenset({"LOAD_ATTR", "LOAD_METHOD", "LOAD_CONST", "LOAD_GLOBAL"})
_VARIABLES = frozenset(
    {"LOAD_DEREF", "LOAD_FAST", "LOAD_FAST_BORROW", "LOAD_FAST_CHECK", "LOAD_GLOBAL"}
)
_ANY_KEY = "[]"
"""Follows the name of a dict whose values are written under a variable key."""
_FUNCTIONS_MAX = 20


def blind_writes(tool: object, context_class: type) -> list[str]:
    """Return the attributes and keys that a tool names only to call a method such as `append`.

    This also reads the functions and the methods of the context that the tool refers to.
    """
    written: set[str] = set()
    read: set[str] = set()
    functions = _functions([tool])
    for function in functions:
        writes, reads = _uses(function.__code__)
        written |= writes
        read |= reads
        named = [function.__globals__.get(name) for name in sorted(reads)]
        named += [inspect.getattr_static(context_class, name, None) for name in sorted(reads)]
        for cell in function.__closure__ or ():
            with suppress(ValueError):  # The variable has no value yet.
                named.append(cell.cell_contents)
        new = [one for one in _functions(named) if one not in functions]
        functions.extend(new[: _FUNCTIONS_MAX - len(functions)])
    return sorted(name for name in written if name.removesuffix(_ANY_KEY) not in read)


def is_blind(path: str, names: list[str]) -> bool:
    """Return whether a result of `blind_writes` covers the container at a dotted path."""
    *outer, last = path.split(".")
    return last in names or any(name + _ANY_KEY in names for name in outer)  # A key may have dots.


def _functions(members: list[Any]) -> list[FunctionType]:
    inner = (one.fget if isinstance(one, property) else one for one in members)
    plain = (one.__func__ if inspect.ismethod(one) else one for one in inner)
    return [one for one in plain if isinstance(one, FunctionType)]


@lru_cache(maxsize=1024)
def _uses(code: CodeType) -> tuple[frozenset[str], frozenset[str]]:
    """Return the names that a writing method follows in the code, and the names used otherwise."""
    written: set[str] = set()
    read: set[str] = set()
    kept = [one for one in dis.get_instructions(code) if one.opname != "EXTENDED_ARG"]
    for index, one in enumerate(kept):
        if isinstance(one.argval, CodeType):
            writes, reads = _uses(one.argval)
            written |= writes
            read |= reads
        elif one.opname in _NAMING and isinstance(one.argval, str):
            after = index + 1 + (one.opname == "LOAD_CONST" and _is_subscript(kept[index + 1]))
            end = _skip_variable_key(kept, after)
            is_method = kept[end].opname in ("LOAD_ATTR", "LOAD_METHOD")
            is_augmented = (kept[index - 1].opname, one.opname) == ("COPY", "LOAD_ATTR")  # `+=`
            if is_augmented:
                written.add(one.argval)
            elif is_method and kept[end].argval in _WRITES:
                written.add(one.argval if end == after else one.argval + _ANY_KEY)
            else:
                read.add(one.argval)
    return frozenset(written), frozenset(read)


def _skip_variable_key(instructions: list[dis.Instruction], start: int) -> int:
    """Return the index after a subscript such as `[user]` or `[user.name]`, or else `start`."""
    if instructions[start].opname not in _VARIABLES:
        return start
    end = start + 1
    while instructions[end].opname == "LOAD_ATTR":
        end += 1
    return end + 1 if _is_subscript(instructions[end]) else start


def _is_subscript(one: dis.Instruction) -> bool:
    """From Python 3.14 on, a subscript is a binary operation that is shown as "[]"."""
    return one.opname == "BINARY_SUBSCR" or (one.opname, one.argrepr) == ("BINARY_OP", "[]")
