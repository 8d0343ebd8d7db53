"""Directed scenarios. Each reaches one rare situation every time, and checks what must hold in it.

    python -m sim.scenarios NAME [--bug NAME]

A scenario lives below the folder of the package that it tests, and is named by its file name alone.
The first line of its docstring states the claim. Its function `play` takes one parameter, whose
annotation selects a harness from `sim.harness`.

Random seeds find unexpected bugs, but change their meaning when the code changes. A scenario keeps
finding its one bug.
"""

from __future__ import annotations

import importlib
import inspect
from types import ModuleType

from sim.discovery import modules_by_name


class ScenarioFailed(Exception):
    """A guarantee was broken, or the scenario never reached the situation that it tests."""


def names() -> list[str]:
    """Return the names of all scenarios."""
    return sorted(modules_by_name(__name__, __path__[0]))


def load(name: str) -> ModuleType:
    """Import a scenario, and with it its harness."""
    return importlib.import_module(modules_by_name(__name__, __path__[0])[name])


def run(name: str) -> None:
    """Play one scenario. Raises `ScenarioFailed`, or whatever broke."""
    module = load(name)
    (parameter,) = inspect.signature(module.play, eval_str=True).parameters.values()
    play = parameter.annotation()
    module.play(play)
    play.check()
