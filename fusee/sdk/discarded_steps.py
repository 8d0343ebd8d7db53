"""Recognize `_ = ctx.step(ping)`, with which code says that it does not need a step's outcome.

Noting the line of each call would slow every step, so this reads the source after a failure.
"""

import ast
import linecache
import sys
from collections.abc import Iterable
from functools import lru_cache

from fusee.base.exits import on_error

_MODULES_MAX = 64


def is_discarded(names: set[str], modules: Iterable[str]) -> bool:
    """Return whether some modules assign a step to `_`, and do not simply drop it elsewhere."""
    discarded, dropped = zip(*map(_unused_steps, modules), strict=True)
    return bool(names & set[str]().union(*discarded) - set[str]().union(*dropped))


@lru_cache(maxsize=_MODULES_MAX)
@on_error((frozenset[str](), frozenset[str]()))
def _unused_steps(module: str) -> tuple[frozenset[str], frozenset[str]]:
    """Return the names of the steps that a module assigns to `_`, and of those that it drops."""
    variables = vars(sys.modules[module])
    discarded: set[str] = set()
    dropped: set[str] = set()
    for node in ast.walk(ast.parse("".join(linecache.getlines(variables["__file__"], variables)))):
        match node:
            case ast.Assign([ast.Name("_")], ast.Call(ast.Attribute(attr="step"), [first, *_])):
                discarded.add(_name_of(first))
            case ast.Expr(ast.Call(ast.Attribute(attr="step"), [first, *_])):
                dropped.add(_name_of(first))
            case _:
                pass
    return frozenset(discarded), frozenset(dropped)


def _name_of(step: ast.expr) -> str:
    match step:
        case ast.Constant(str(name)) | ast.Name(name) | ast.Attribute(attr=name):
            return name
        case _:
            return ""
