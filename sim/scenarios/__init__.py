"""Directed scenarios: a rare moment, reached every time, and what must hold behind it.

Each module here has a docstring that says the claim and a function `play`. Its parameter
says what it is played on: `Play` (an application over an engine), `RolePlay` (over the engines of
a group), `ClusterPlay` (whole replicas), `GroupPlay` (their protocol), `LogPlay` (a lone log over a
disk), `MemberPlay` (the log of a replica), `StorePlay` (a run store beside its log) or `FilePlay`
(the same on files).

    python -m sim.scenarios NAME [--bug NAME]

Random seeds find what nobody thought of; a scenario finds one thing in one try, and stays when
the seeds have changed their meaning.
"""

from __future__ import annotations

import importlib
import inspect

from sim.discovery import modules_by_name


class ScenarioFailed(Exception):
    """A promise was broken, or the moment that the scenario is about never came."""


def names() -> list[str]:
    """Return the names of all scenarios."""
    return sorted(modules_by_name(__name__, __path__[0]))


def run(name: str) -> None:
    """Play one scenario. Raises `ScenarioFailed`, or whatever broke."""
    module = importlib.import_module(modules_by_name(__name__, __path__[0])[name])
    (parameter,) = inspect.signature(module.play, eval_str=True).parameters.values()
    play = parameter.annotation()
    module.play(play)
    play.check()
