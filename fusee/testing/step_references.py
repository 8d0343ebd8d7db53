"""Check that workflows refer to a step, because a stub for any other step would never be called.

Steps are not registered; workflow code just calls them. So this module inspects the code: the names
in it, the objects they refer to, and recursively every function, object and container found there.
A step counts as known when it is found, or when its name appears and does not refer to a function
of the same name in another module. If the code looks up functions dynamically, or refers to too
many objects, every step counts as known.
"""

import gc
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from fusee.sdk.workflow import Workflow
from fusee.values.codec.signature import name_of
lazy from fusee.sdk.step import StepSpec

VISITED_MAX: Final = 20_000
NAMED_MAX: Final = 10
DYNAMIC: Final = frozenset(
    {
        "__dict__",
        "__import__",
        "attrgetter",
        "entry_points",
        "eval",
        "exec",
        "getattr",
        "globals",
        "import_module",
        "methodcaller",
        "vars",
    }
)
"""Builtins and attributes with which code can look up any function."""
_HOLDERS: Final = ("builtins", "functools", "collections", "types")
"""Standard library modules whose containers may hold the user's functions."""
_INSTALLED: Final = ("/site-packages/", "/dist-packages/", "\\site-packages\\")


def check_known(spec: StepSpec, workflows: Iterable[Workflow[Any, Any]]) -> None:
    """Raise ValueError unless the code of a workflow refers to a step."""
    looked = _StepSearch(spec.fn)
    if looked.finds([workflow.fn for workflow in workflows]):
        return
    found = {_last(name): name for name in (*sorted(looked.functions), *sorted(looked.namesakes))}
    close = get_close_matches(_last(spec.name), found, n=3, cutoff=0.5)
    told = [*close, *(word for word in found if word not in close)][:NAMED_MAX]
    names = ", ".join(repr(found[word]) for word in told) or "none"
    raise ValueError(
        f"no workflow of this simulator refers to step {spec.name!r}, so its stub would never "
        f"be called; the workflows refer to these functions: {names}"
    )


def check_known_child(child: Workflow[Any, Any], workflows: Iterable[Workflow[Any, Any]]) -> None:
    """Raise ValueError unless a workflow is one of `workflows`, or their code refers to it."""
    known = list(workflows)
    if any(workflow.name == child.name for workflow in known):
        return
    if not _StepSearch(child.fn).finds([workflow.fn for workflow in known]):
        raise ValueError(
            f"no workflow of this simulator refers to workflow {child.name!r}, so its stub would "
            "never be called; if it is started by name or by a step, add it to Simulator([...])"
        )


class _StepSearch:
    """Searches the objects that workflows refer to for one step."""

    def __init__(self, fn: Any) -> None:
        self.functions: set[str] = set()
        """Names of the functions found in code that calls a step."""
        self.namesakes: set[str] = set()
        """Functions of other modules that have the step's name."""
        while hasattr(fn, "func"):  # Unwrap partials.
            fn = fn.func
        self._step = getattr(fn, "__func__", fn)
        self._qualname = name_of(fn)
        self._module: str | None = getattr(fn, "__module__", None)

    def finds(self, roots: Iterable[Any]) -> bool:
        """Whether the step may be among what these functions refer to."""
        todo = deque(roots)
        seen: dict[int, Any] = {}
        while todo:
            thing = todo.popleft()
            if id(thing) in seen or self._is_foreign(thing):
                continue
            seen[id(thing)] = thing  # Keep it alive, or another object could reuse its id.
            if self._is_it(thing) or len(seen) > VISITED_MAX:
                return True
            if isinstance(thing, FunctionType):
                for code in _codes(thing.__code__):
                    words = {*code.co_names, *code.co_freevars, *_strings(code), code.co_name}
                    named = list(_named(words, thing.__globals__))
                    if self._may_mean_it(words, named):
                        return True
                    if "step" in words:
                        self.functions.update(name_of(f) for f in named if _is_function(f))
                    todo.extend(named)
                todo.extend(_held_by(thing))
            else:
                todo.extend(gc.get_referents(thing))
        return False

    def _may_mean_it(self, words: set[str], named: list[Any]) -> bool:
        others = {f.__module__ for f in named if self._has_its_name(f) and not self._is_it(f)}
        self.namesakes.update(f"{module}.{self._qualname}" for module in others)
        return bool(words & DYNAMIC) or (_last(self._qualname) in words and not others)

    def _is_it(self, thing: Any) -> bool:
        if thing is self._step:
            return True
        return self._has_its_name(thing) and thing.__module__ == self._module

    def _has_its_name(self, thing: Any) -> bool:
        return isinstance(thing, FunctionType | type) and thing.__qualname__ == self._qualname

    def _is_foreign(self, thing: Any) -> bool:
        """Whether the search skips an object, because it cannot hold a user's step."""
        if isinstance(thing, ModuleType | CodeType | str | bytes | int | float | None):
            return True
        owner = thing if isinstance(thing, FunctionType | type) else type(thing)
        module = owner.__module__
        if not isinstance(thing, FunctionType | type) and (
            module in _HOLDERS or isinstance(thing, Workflow)
        ):
            return False
        top = _top(module)
        if top in sys.stdlib_module_names or top == "fusee":
            return True
        file = getattr(sys.modules.get(module), "__file__", None) or ""
        return top != _top(self._module) and any(part in file for part in _INSTALLED)


def _last(name: str) -> str:
    return name.rpartition(".")[2]


def _top(module: str | None) -> str:
    return (module or "").partition(".")[0]


def _is_function(thing: Any) -> bool:
    return isinstance(thing, FunctionType)


def _codes(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object and those of the functions nested in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes(constant)


def _strings(code: CodeType) -> Iterator[str]:
    return (constant for constant in code.co_consts if isinstance(constant, str))


def _named(words: set[str], names: dict[str, Any]) -> Iterator[Any]:
    """Yield the values of these names in the globals, and in the modules that they refer to."""
    modules: list[ModuleType] = []
    for word in sorted(words):
        value = names.get(word, sys.modules.get(word))
        if isinstance(value, ModuleType):
            modules.append(value)
        elif value is not None:
            yield value
    seen: set[int] = set()
    while modules:
        module = modules.pop()
        if id(module) in seen:
            continue
        seen.add(id(module))
        for word in sorted(words & vars(module).keys()):
            value = vars(module)[word]
            if isinstance(value, ModuleType):
                modules.append(value)
            else:
                yield value


def _held_by(function: FunctionType) -> Iterator[Any]:
    """Yield a function's closure cells, defaults and attributes."""
    yield from function.__closure__ or ()
    yield from function.__defaults__ or ()
    yield from (function.__kwdefaults__ or {}).values()
    yield from vars(function).values()
