"""The simulator's levels. A level defines what a seed runs, from the log alone to whole clusters.

A level is a module in this package that defines:

    NAME        "byte"
    run_seed    (seed, options) -> SeedOutcome
    Options     a frozen dataclass; the runner sets its fields that are in OPTION_NAMES
    FAMILIES    the names of the fault families that `without` can turn off
    MARKS       the coverage marks that a campaign of MARKS_SEEDS_MIN seeds must reach
    WORK        optional: counter -> minimum of its median over a campaign; 0 only reports it
    WORKLOADS   optional: the allowed values of `workload`

A level that runs in a choice of modes is a package instead, with such a module for each mode.
"""

from __future__ import annotations

import importlib
import pkgutil
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from fusee.testing.world.outcome import SeedOutcome

OPTION_NAMES = ("without", "events_max", "clients_max", "workload")
"""What a command line can ask of a level, and a failing seed can be shrunk by."""
MODES = ("standalone", "group", "server")


class Level(Protocol):
    """The interface of a level module."""

    NAME: str
    FAMILIES: Iterable[str]
    MARKS: Iterable[str]
    Options: Any

    def run_seed(self, seed: int, options: Any) -> SeedOutcome:
        """Run one seed to its end. Violations are returned in the outcome, not raised."""
        ...


def names() -> list[str]:
    """Return the names of all levels."""
    return sorted(module.name for module in pkgutil.iter_modules(__path__))


def modes(name: str) -> list[str]:
    """Return the modes that a level offers, the default first. Some levels offer no choice."""
    return [mode for mode in MODES if Path(__path__[0], name, f"{mode}.py").is_file()]


def combinations() -> list[tuple[str, str | None]]:
    """Return every level in each of its modes, or with None if it has no choice of modes."""
    return [(name, mode) for name in names() for mode in modes(name) or [None]]


def choose_mode(name: str, mode: str | None) -> str | None:
    """Return `mode`, or else the level's default mode if it has one."""
    return mode or next(iter(modes(name)), None)


def title(name: str, mode: str | None) -> str:
    """Return how reports name a level in a mode."""
    return name if mode is None else f"{name} ({mode})"


def load(name: str, mode: str | None = None) -> Any:
    """Import a level: one of this package, or any module by its dotted name."""
    module = name if "." in name else f"{__name__}.{name}"
    mode = choose_mode(name, mode)
    return importlib.import_module(module if mode is None else f"{module}.{mode}")


def option_names(level: Any) -> set[str]:
    """Return which of OPTION_NAMES a level takes."""
    return {field.name for field in fields(level.Options)} & set(OPTION_NAMES)


def make_options(level: Any, asked: Mapping[str, Any]) -> Any:
    """Build a level's options. The caller has already rejected unsupported ones."""
    given = {name: value for name, value in asked.items() if name in option_names(level)}
    if "without" in given:
        given["without"] = frozenset(given["without"])
    return level.Options(**given)
