"""Read from bytecode which arguments a call passes. `sys.monitoring` reports only the first."""

import dis
from functools import lru_cache
from itertools import pairwise
from types import CodeType
from typing import NamedTuple

SITES_MAX = 1_024


class Arguments(NamedTuple):
    """The form of a call."""

    positional: int
    keywords: tuple[str, ...]


@lru_cache(maxsize=SITES_MAX)
def arguments_at(code: CodeType, offset: int) -> Arguments | None:
    """Return the arguments of the call at an offset, or None if it unpacks some."""
    for before, call in pairwise(dis.get_instructions(code)):
        if call.offset == offset:
            if call.opname == "CALL":
                return Arguments(call.argval, ())
            if call.opname == "CALL_KW" and before.opname == "LOAD_CONST":
                return Arguments(call.argval - len(before.argval), before.argval)
    return None
