"""Deliberate bugs (mutants). They prove that the checkers detect real mistakes.

Each module here lists as `BUGS` the bugs of one package of Fusee, ordered by the module that they
change. Those in `checkers` break a checker instead of the engine, and their names begin with
"checkers.". Nothing here imports Fusee, so that a bug can be injected first.
"""

import importlib
import pkgutil
from dataclasses import dataclass
from functools import cache

CHECKERS = "checkers."


@dataclass(frozen=True, slots=True, kw_only=True)
class Bug:
    """One deliberate bug. It replaces either a fragment or a function."""

    name: str
    description: str
    """The mistake in one sentence, then the IDs of the rules that it breaks."""
    module: str
    """The module to change, such as "fusee.engine.turns.runner"."""
    fragment: str = ""
    """Source text that occurs in the module exactly once."""
    function: str = ""
    """A function of the module: "f" or "Class.f"."""
    instead: str
    """The source that replaces the fragment or the function."""
    level: str
    """The simulator's level that reaches the code."""
    mode: str | None = None
    """The mode of that level, unless its default reaches the code."""
    scenario: str
    """The directed scenario that catches the bug every time."""
    failure: str = ""
    """The failure of a replicated log that the bug reproduces, if any.

    A, B and C are replicas. Unless the text says otherwise, A and B hold a committed batch and C
    does not.
    """
    equivalent: str = ""
    """Only if no random seed can catch the bug: why it breaks no guarantee."""
    hangs: str = ""
    """Only if the bug blocks its process: why. A timeout then counts as a catch."""
    noticed: str = ""
    """Only for a bug in a checker: how it is detected (sim/README.md)."""


class UnknownBug(Exception):
    """There is no bug of this name."""


@cache
def by_name() -> dict[str, Bug]:
    """Return all bugs. Raises `ValueError` if two have the same name."""
    found: dict[str, Bug] = {}
    for module in pkgutil.iter_modules(__path__):
        if module.name == "__main__":
            continue
        for bug in importlib.import_module(f"{__name__}.{module.name}").BUGS:
            if found.setdefault(bug.name, bug) is not bug:
                raise ValueError(f"two bugs have the name {bug.name}; rename one")
    return found


def names(*, checkers: bool = False) -> list[str]:
    """Return the names of all bugs of the product, or of the checkers."""
    return sorted(name for name in by_name() if name.startswith(CHECKERS) == checkers)


def load(name: str) -> Bug:
    """Return one bug. Raises `UnknownBug`."""
    if name not in by_name():
        raise UnknownBug(f"there is no bug {name!r}; see python -m sim.bugs --list")
    return by_name()[name]


def load_all(text: str | None) -> list[Bug]:
    """Return the bugs of "a+b": a bug, and one of the checkers that are to see it."""
    return [load(name) for name in text.split("+")] if text else []
