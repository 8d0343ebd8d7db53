"""Spread crashes over the whole length of a seed.

A plain `RandomPlan` uses them up at once. An opening alone passes thirty points, so most seeds
would crash an empty directory a dozen times and then work without faults.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from fusee.testing.world.fault_plan import RandomPlan

AT_ONCE: Final = 0.25
"""How many lives are in danger from their first moment: these die in the middle of a recovery."""
OPENING_WRITES: Final = 8


@dataclass
class SpreadPlan(RandomPlan):
    """A fault plan that lets most processes do a share of the seed's writes before crashing."""

    writes: int = 160
    """About how many a seed makes."""
    _life: int = 0
    _calm_writes: int = 0

    def dies(self, life: int, point: str, passed: int) -> bool:
        """Draw, unless this life is left alone still."""
        if life != self._life:
            self._life = life
            share = self.random.randint(0, 2 * self.writes // self.deaths_max)
            self._calm_writes = 0 if self.random.random() < AT_ONCE else OPENING_WRITES + share
        if self._calm_writes and point != self.doomed:
            self._calm_writes -= point == "after-write"
            return False
        return super().dies(life, point, passed)

    def fails(self, life: int, passed: int) -> bool:
        """Draw, unless this life is left alone still."""
        return not self._calm_writes and super().fails(life, passed)
