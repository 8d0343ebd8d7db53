"""Deliberate bugs (mutants), one per file. They prove that the checkers detect real mistakes.

A bug lives below the folder of the package that it changes, and is named by its file name alone. It
defines:

    DESCRIPTION     the mistake in one sentence, then the ids of the rules that it breaks
    MODULE          the module to change, such as "fusee.engine.turns.runner"
    FRAGMENT        source text that occurs there exactly once, and
    INSTEAD         its replacement
      or
    FUNCTION        "f" or "Class.f", and
    REPLACEMENT     the function's source with the bug
    LEVEL           the simulator level that reaches the code (a module of sim/levels)
    SCENARIO        the directed scenario that catches the bug every time
    FAILURE         optional: the failure of a replicated log that the bug reproduces
    EQUIVALENT      only if no random seed can catch the bug: why it breaks no guarantee
    HANGS           only if the bug blocks its process: why; a timeout then counts as a catch
    NOTICED         only for a bug in a checker: how it is detected (sim/README.md)

The bugs in `checkers` break a checker instead of the engine, and their names begin with
"checkers.". Nothing here imports Fusee, so that a bug can be injected first.
"""

from __future__ import annotations

import importlib
from dataclasses import dataclass
from typing import Any

from sim.discovery import modules_by_name

CHECKERS = "checkers."


@dataclass(frozen=True, slots=True)
class Bug:
    """One deliberate bug."""

    name: str
    file: str
    description: str
    module: str
    level: str
    scenario: str
    fragment: str = ""
    instead: str = ""
    function: str = ""
    equivalent: str = ""
    noticed: str = ""
    failure: str = ""
    hangs: str = ""


class UnknownBug(Exception):
    """There is no bug of this name, or its file lacks a required field."""


def names(*, checkers: bool = False) -> list[str]:
    """Return the names of all bugs of the product, or of the checkers."""
    return sorted(name for name in _modules() if name.startswith(CHECKERS) == checkers)


def _modules() -> dict[str, str]:
    """Map each bug's name to its module. Only the bugs of the checkers have a prefix."""
    return {
        CHECKERS + name if module.startswith(f"{__name__}.{CHECKERS}") else name: module
        for name, module in modules_by_name(__name__, __path__[0]).items()
    }


def load(name: str) -> Bug:
    """Read one bug. Raises `UnknownBug`."""
    found = _modules().get(name)
    if found is None:
        raise UnknownBug(f"there is no bug {name!r}; see python -m sim.bugs --list")
    module: Any = importlib.import_module(found)
    try:
        function = getattr(module, "FUNCTION", "")
        return Bug(
            name=name,
            file=module.__file__,
            description=module.DESCRIPTION,
            module=module.MODULE,
            level=module.LEVEL,
            scenario=module.SCENARIO,
            fragment="" if function else module.FRAGMENT,
            instead=module.REPLACEMENT if function else module.INSTEAD,
            function=function,
            equivalent=getattr(module, "EQUIVALENT", "").strip(),
            noticed=getattr(module, "NOTICED", ""),
            failure=getattr(module, "FAILURE", ""),
            hangs=getattr(module, "HANGS", "").strip(),
        )
    except AttributeError as error:
        raise UnknownBug(f"{module.__file__}: {error}") from None


def load_all(text: str | None) -> list[Bug]:
    """Read the bugs of "a+b": a bug, and one of the checkers that are to see it."""
    return [load(name) for name in text.split("+")] if text else []
