"""A harness that deploys a build with the deploy check, with the checker of the deploys level.

play.deploy(mode="group", build="reordered", fault="crash", delay_s=1.0)
"""

from __future__ import annotations

from typing import Any

from sim.deploys.trial import DeployTrial, Plan
from sim.scenarios import ScenarioFailed


class DeployHarness:
    """Runs each case on a new group or server."""

    def __init__(self) -> None:
        self._wrong: list[str] = []

    def deploy(self, seed: int = 0, **choices: Any) -> None:
        """Play one `Plan`."""
        trial = DeployTrial(seed, Plan(**choices))
        try:
            trial.world.run(trial.play())
        finally:
            trial.group.end()
        wrong = [*trial.group.ledger.violations, *map(repr, trial.world.bugs)]
        self._wrong += [f"{choices}: {text}" for text in wrong]

    def check(self) -> None:
        """Raise `ScenarioFailed` if a case has failed."""
        if self._wrong:
            raise ScenarioFailed("\n  ".join(dict.fromkeys(self._wrong)))
