"""Find out what has become of a recorded error class, without importing a module for it."""

import ast
import sys
from contextlib import suppress
from functools import lru_cache
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, resolve_name
from typing import Any

from fusee.values.failure.decode import find_class
from fusee.values.failure.libraries import is_library_class
from fusee.values.failure.old_names import alias_error
from fusee.values.failure.recorded import name_of_class


def follow_old_name(name: str) -> None:
    """Make an alias of a name that still leads to its class, although no imported module lists it.

    A module may offer the class in its `__getattr__`. Or the old module only imports the class from
    its new place, and no other code imports the old module any more.
    """
    module, _, qualname = name.partition(":")
    found = _attribute(module, qualname) or _imported_by(module, qualname)
    if isinstance(found, type) and issubclass(found, Exception):
        alias_error(name, found)


def _attribute(module: str, qualname: str) -> object:
    """Evaluate a dotted name, from the longest part of it that is imported."""
    parts = qualname.split(".")
    while module and module not in sys.modules:
        module, _, last = module.rpartition(".")
        parts.insert(0, last)
    found: Any = sys.modules.get(module)
    with suppress(Exception):  # A module's `__getattr__` may raise anything.
        for part in parts:
            found = getattr(found, part)
        return found
    return None


def _imported_by(module: str, qualname: str) -> object:
    """Return the class that an import at the top level of a module's source would give it."""
    package, tree = _source_of(module)
    first, dot, rest = qualname.partition(".")
    found = None
    for statement in () if tree is None else tree.body:
        if isinstance(statement, ast.ClassDef) and statement.name == first:
            found = None
        elif isinstance(statement, ast.ImportFrom):
            for one in statement.names:
                if (one.asname or one.name) in (first, "*"):
                    with suppress(ImportError):
                        path = "." * statement.level + (statement.module or "")
                        source = resolve_name(path, package)
                        imported = first if one.name == "*" else one.name
                        found = find_class(f"{source}:{imported}{dot}{rest}") or found
    return found


def exists(module: str) -> bool:
    """Return whether an import might find a module."""
    try:
        return _spec_of(module) is not None
    except Exception:  # An import hook has failed, which does not prove that the module is gone.
        return True


def _spec_of(module: str) -> ModuleSpec | None:
    package = module.rpartition(".")[0]
    if module in sys.modules or not package or package in sys.modules:
        with suppress(ModuleNotFoundError):  # The package has become a plain module.
            return find_spec(module)  # It would import the package.
    elif (parent := _spec_of(package)) is not None and parent.submodule_search_locations:
        # This raises for a namespace package, whose parent must be imported. It does exist.
        return PathFinder.find_spec(module, list(parent.submodule_search_locations))
    return None


def _source_of(module: str) -> tuple[str, ast.Module | None]:
    """Return a module's package and syntax tree, if its source can be read."""
    # It may be missing or have a syntax error, and an import hook may raise anything.
    with suppress(Exception):
        spec: Any = _spec_of(module)
        return spec.parent, _parsed(spec.loader.get_source(module))
    return "", None


@lru_cache(maxsize=8)
def _parsed(source: str) -> ast.Module:
    return ast.parse(source)


def may_be_made_later(name: str) -> bool:
    """Return whether a function of an imported module may create a class that the module lacks."""
    module, _, qualname = name.partition(":")
    _, tree = _source_of(module)
    return tree is not None and any(
        (isinstance(node, ast.Global) and qualname in node.names)
        or (isinstance(node, ast.Call) and qualname in _texts_in(node))
        for function in ast.walk(tree)
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef)
        for node in ast.walk(function)
    )


def _texts_in(call: ast.Call) -> list[object]:
    return [argument.value for argument in call.args if isinstance(argument, ast.Constant)]


def namesake_of(name: str) -> str:
    """Return an imported class of the same name in the application or the same library, or ""."""
    module, _, qualname = name.partition(":")
    package, short_name = module.partition(".")[0], qualname.rpartition(".")[2]
    pending: list[type] = [Exception]
    visited = set[int]()
    while pending:
        children: list[type] = type.__subclasses__(pending.pop())
        for cls in children:
            if id(cls) in visited:
                continue
            visited.add(id(cls))
            pending.append(cls)
            if cls.__name__ == short_name and find_class(other := name_of_class(cls)) is cls:
                own = other.partition(":")[0].partition(".")[0]
                if own == package or not (own in ("builtins", "fusee") or is_library_class(cls)):
                    return other
    return ""
