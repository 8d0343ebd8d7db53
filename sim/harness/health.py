"""A harness that gives a group faults and differences of configuration, and tests its status.

    play.judge([("strange-key", 2)], history=[(KEY,)], expected=["keys_differ"])

The conditions and the experiments are those of the health level (`sim/health/`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.health.succession import SuccessionTrial
from sim.health.trial import Trial
from sim.levels.health import play
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import Sequence


class HealthHarness:
    """Runs each case on a new group of three."""

    def __init__(self) -> None:
        self._wrong: list[str] = []

    def judge(
        self,
        conditions: list[tuple[str, int]],
        *,
        history: Sequence[tuple[bytes, ...]] = ((),),
        expected: Sequence[str],
    ) -> None:
        """Require a status that the experiments confirm, and that has these codes."""
        trial = Trial(0)
        codes: list[str] = []

        async def story() -> None:
            view = await play(trial, history, conditions)
            codes.extend(() if view is None else (one.code for one in view.reasons))

        try:
            trial.world.run(story())
        finally:
            trial.end()
        wrong = [*trial.group.ledger.violations, *map(repr, trial.world.bugs)]
        if codes != list(expected):
            wrong.append(f"the status has the codes {codes}")
        self._wrong += [f"{conditions}: {text}" for text in wrong]

    def succeed(self, handicaps: tuple[str, str], ending: str) -> None:
        """Require that the best backup succeeds the primary. The first is the next in line."""
        trial = SuccessionTrial(0)
        try:
            trial.world.run(trial.play(handicaps, ending))
        finally:
            trial.end()
        wrong = [*trial.group.ledger.violations, *map(repr, trial.world.bugs)]
        self._wrong += [f"{handicaps}: {text}" for text in wrong]

    def check(self) -> None:
        """Raise `ScenarioFailed` if a case has failed."""
        if self._wrong:
            raise ScenarioFailed("\n  ".join(dict.fromkeys(self._wrong)))
