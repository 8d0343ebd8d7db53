"""A harness with the machines, the traffic and the checker of the progress level.

play.survive(Fault("cut-peers"), has_workers=True, limit_s=5.0)
"""

from __future__ import annotations

from typing import Any

from sim.cluster.trial_outcome import outcome_of
from sim.progress.trial import Fault, Plan, ProgressTrial
from sim.scenarios import ScenarioFailed


class ProgressHarness:
    """Runs each case on a new group."""

    def __init__(self) -> None:
        self._wrong: list[str] = []

    def survive(self, *faults: Fault, views_max: int = 1, **choices: Any) -> None:
        """Play one `Plan`, in which the primary may change at most `views_max` times."""
        plan = Plan(faults, **{"traffic_s": 2.0, **choices})
        trial = ProgressTrial(0, plan)

        async def story() -> None:
            await trial.play()
            histories = (one.process.node.history() for one in trial.group.machines if one.process)
            views = {
                one.view for history in histories for one in history if one.view > trial.first_view
            }
            if len(views) > views_max:
                trial.group.ledger.blame(f"the primary changes too often: {sorted(views)}")

        self._wrong += outcome_of(0, trial.group, story(), plan).violations

    def check(self) -> None:
        """Raise `ScenarioFailed` if a case has failed."""
        if self._wrong:
            raise ScenarioFailed("\n  ".join(self._wrong))
