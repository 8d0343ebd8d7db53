"""`Faults`, the user's description of what may go wrong in a simulation."""

import math
from dataclasses import dataclass
from typing import Final
lazy from random import Random

from fusee.testing.world.fault_plan import RandomPlan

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
"""The crash probability at each point, as a fraction of `Faults.crash`.

Writes and loop iterations are frequent, above all while a process opens. With equal shares they
would use up all crashes before the rarer points are reached.
"""
_SPAN_TURNS: Final = (4, 16_000)
"""The smallest and largest number of turns over which a seed spreads its crashes."""
_BURSTS: Final = (1, 1, 2, 3)
"""How many crashes are allowed at a time. With more than one, a recovery may crash too."""


@dataclass(frozen=True, slots=True)
class Faults:
    """The faults that a `Simulator` injects. By default there are none.

    Probabilities are numbers from 0 to 1.

    Attributes:
        crash: How likely the process is to crash around a step call or a reply to a client. Around
            a disk write the probability is a fifth of this. A new process starts within a second of
            virtual time.
        flush_fail: How likely a disk write is to fail. The engine then stops, and a new process
            starts.
        cold_process: Import the workflow modules again for each process, so that their globals and
            caches do not survive a crash.
        evict: How likely a run is to be removed from memory and replayed. It is drawn whenever the
            process becomes idle after making progress.
        deaths_max: The maximum number of injected crashes and write failures. They are spread over
            the simulation, so that some remain for late steps.

    Raises:
        ValueError: A value has the wrong type or is out of range.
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
                raise ValueError(
                    f"Faults({name}={chance!r}): expected a probability between 0 and 1"
                )
        if type(self.cold_process) is not bool:
            raise ValueError(f"Faults(cold_process={self.cold_process!r}): expected True or False")
        if type(self.deaths_max) is not int or self.deaths_max < 0:
            raise ValueError(
                f"Faults(deaths_max={self.deaths_max!r}): expected an integer, 0 or more"
            )

    def plan(self, random: Random) -> PacedPlan:
        """Return a fault plan that draws these faults from `random`. Used by the simulator."""
        chances = {point: self.crash * share for point, share in _SHARE.items()}
        return PacedPlan(RandomPlan(random, chances, self.flush_fail), self.deaths_max)


class PacedPlan:
    """Raises a plan's crash limit gradually, so that it does not spend it all on the first steps.

    The length of a scenario is not known in advance. Each seed guesses it, with every order of
    magnitude equally likely. Up to that guess, the limit rises by the same amount whenever the
    number of turns has doubled.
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
        """Draw whether the process crashes here, within the current limit."""
        if point == "append":
            self._turns += 1
            self._give_out()
        return self._plan.dies(life, point, passed)

    def fails(self, life: int, passed: int) -> bool:
        """Draw whether this write fails, within the current limit."""
        return self._plan.fails(life, passed)

    def _give_out(self) -> None:
        due = self._deaths_max * math.log2(2 + self._turns) / self._doublings
        self._plan.deaths_max = min(self._deaths_max, math.ceil(due / self._burst) * self._burst)
