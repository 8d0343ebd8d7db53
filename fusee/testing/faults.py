"""What may go wrong in a simulated test, as a user says it."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from fusee.testing.world.fault_plan import RandomPlan

if TYPE_CHECKING:
    from random import Random

_SHARE: Final = {
    "before-write": 0.05,
    "in-write": 0.1,
    "after-write": 0.05,
    "append": 0.2,
    "iteration": 0.02,
    "before-call": 0.3,
    "after-call": 1.0,
    "before-ack": 0.7,
    "after-ack": 0.3,
}
"""How `crash` is spread: each point has this part of it. Writes and iterations are many, most of
them while a process opens, and would leave nothing of the deaths for what is rarer."""
_SPAN_TURNS: Final = (4, 16_000)
"""The least and the most turns over which a seed spreads its deaths."""
_BURSTS: Final = (1, 1, 2, 3)
"""How many deaths are given out at a time: with more than one, a recovery may die too."""


@dataclass(frozen=True, slots=True)
class Faults:
    """Chances between 0 and 1 of what may go wrong; by default nothing does.

    crash: how likely the process dies around a call of a step and around an answer, and a fifth
    of that around each write; another one follows within a second. flush_fail: how likely a
    write fails, which stops the engine and ends its process. cold_process: each life imports
    the modules of the workflows anew, so that nothing they keep in globals or caches outlives a
    process. evict: how likely a run leaves memory, and comes back by replay, whenever the
    process is idle and something has happened since. deaths_max: after so many deaths there
    is peace; they are given out as the runs get on, so that some are left for late steps.

    Raises ValueError for a chance that is none.
    """

    crash: float = 0.0
    flush_fail: float = 0.0
    cold_process: bool = False
    evict: float = 0.0
    deaths_max: int = 20

    def __post_init__(self) -> None:
        for name in ("crash", "flush_fail", "evict"):
            chance = getattr(self, name)
            is_number = isinstance(chance, int | float) and not isinstance(chance, bool)
            if not is_number or not 0 <= chance <= 1:
                raise ValueError(f"Faults({name}={chance!r}): a chance between 0 and 1")
        if type(self.cold_process) is not bool:
            raise ValueError(f"Faults(cold_process={self.cold_process!r}): True or False")
        if type(self.deaths_max) is not int or self.deaths_max < 0:
            raise ValueError(f"Faults(deaths_max={self.deaths_max!r}): 0 or more")

    def plan(self, random: Random) -> PacedPlan:
        """Return the plan that draws them."""
        chances = {point: self.crash * share for point, share in _SHARE.items()}
        return PacedPlan(RandomPlan(random, chances, self.flush_fail), self.deaths_max)


class PacedPlan:
    """Gives a plan its deaths little by little: it would spend them all on the first steps.

    Nobody knows how long a scenario is. So each seed guesses, every order of magnitude as often,
    and up to its guess gives out as many deaths whenever the number of turns has doubled.
    """

    def __init__(self, plan: RandomPlan, deaths_max: int) -> None:
        self._plan = plan
        self._deaths_max = deaths_max
        least, most = _SPAN_TURNS
        self._doublings = plan.random.uniform(math.log2(least), math.log2(most))
        self._burst = plan.random.choice(_BURSTS)
        self._turns = 0
        self._give_out()

    def dies(self, life: int, point: str, passed: int) -> bool:
        """Draw, if a death is left."""
        if point == "append":
            self._turns += 1
            self._give_out()
        return self._plan.dies(life, point, passed)

    def fails(self, life: int, passed: int) -> bool:
        """Draw, if a death is left."""
        return self._plan.fails(life, passed)

    def _give_out(self) -> None:
        due = self._deaths_max * math.log2(2 + self._turns) / self._doublings
        self._plan.deaths_max = min(self._deaths_max, math.ceil(due / self._burst) * self._burst)
