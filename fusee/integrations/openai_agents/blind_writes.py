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
_SKIPPED = frozenset({"BINARY_SUBSCR", "EXTENDED_ARG"})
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
    return sorted(written - read)


def _functions(members: list[Any]) -> list[FunctionType]:
    inner = (one.fget if isinstance(one, property) else one for one in members)
    plain = (one.__func__ if inspect.ismethod(one) else one for one in inner)
    return [one for one in plain if isinstance(one, FunctionType)]


@lru_cache(maxsize=1024)
def _uses(code: CodeType) -> tuple[frozenset[str], frozenset[str]]:
    """Return the names that a writing method follows in the code, and the names used otherwise."""
    written: set[str] = set()
    read: set[str] = set()
    # From Python 3.14 on, a subscript is a binary operation that is shown as "[]".
    kept = [i for i in dis.get_instructions(code) if i.opname not in _SKIPPED and i.argrepr != "[]"]
    for previous, one, following in zip(kept, kept[1:], kept[2:], strict=False):
        if isinstance(one.argval, CodeType):
            writes, reads = _uses(one.argval)
            written |= writes
            read |= reads
        elif one.opname in _NAMING and isinstance(one.argval, str):
            is_method = following.opname in ("LOAD_ATTR", "LOAD_METHOD")
            is_augmented = (previous.opname, one.opname) == ("COPY", "LOAD_ATTR")  # As in `+=`.
            is_write = is_augmented or (is_method and following.argval in _WRITES)
            (written if is_write else read).add(one.argval)
    return frozenset(written), frozenset(read)
