"""The simulator's levels. A level defines what a seed runs, from the log alone to whole clusters.

A level is a module in this package that defines:

    NAME        "byte"
    run_seed    (seed, options) -> SeedOutcome
    Options     a frozen dataclass; the runner sets its fields that are in OPTION_NAMES
    FAMILIES    the names of the fault families that `without` can turn off
    MARKS       the coverage marks that a campaign of MARKS_SEEDS_MIN seeds must reach
    WORK        optional: counter -> minimum of its median over a campaign; 0 only reports it
    WORKLOADS   optional: the allowed values of `workload`
"""

from __future__ import annotations

import importlib
import pkgutil
from dataclasses import fields
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from fusee.testing.world.outcome import SeedOutcome

OPTION_NAMES = ("without", "events_max", "clients_max", "workload")
"""What a command line can ask of a level, and a failing seed can be shrunk by."""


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


def load(name: str) -> Any:
    """Import a level: one of this package, or any module by its dotted name."""
    return importlib.import_module(name if "." in name else f"{__name__}.{name}")


def option_names(level: Any) -> set[str]:
    """Return which of OPTION_NAMES a level takes."""
    return {field.name for field in fields(level.Options)} & set(OPTION_NAMES)


def make_options(level: Any, asked: Mapping[str, Any]) -> Any:
    """Build a level's options. The caller has already rejected unsupported ones."""
    given = {name: value for name, value in asked.items() if name in option_names(level)}
    if "without" in given:
        given["without"] = frozenset(given["without"])
    return level.Options(**given)
