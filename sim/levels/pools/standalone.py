"""The full level with pools that the standalone engine serves.

In every third seed the only faults are orderly closes, which must repeat no step.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.checkers.facts import TEST_KEY
from sim.levels import full
from sim.levels.model.standalone import LEFT_OUT
from sim.levels.schedules.standalone import Options
from sim.workloads import pools

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "pools"
FAMILIES: Final = tuple(one for one in full.FAMILIES if one not in LEFT_OUT)
MARKS: Final = pools.MARKS
WORK: Final = {"workflows": 8, "steps": 20}
CALM: Final = frozenset({"close"})


class Seed(full.Seed):
    """One seed of this level. Every fourth one encrypts."""

    def __init__(self, seed: int, options: Options) -> None:
        self._is_calm = pools.is_calm(seed)
        left_out = frozenset(full.FAMILIES) - CALM if self._is_calm else LEFT_OUT
        keys = (TEST_KEY,) if seed % 4 == 1 else ()
        without = options.without | left_out
        super().__init__(seed, full.Options(without, options.events_max, keys=keys))
        if self._is_calm:
            self.world.settings = replace(self.world.settings, drain_s=pools.CALM_DRAIN_S)

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the workflows that use pools."""
        self.workload = pools.PoolWorkload(self.ledger, is_calm=self._is_calm)
        return self.workload.workflows

    def make_clients(self) -> list[Any]:
        """Return the clients."""
        return self.workload.clients(self.world, self.seed)

    async def story(self) -> None:
        """Let the engine serve during the story of the full level."""
        async with pools.serving([self.world], self.workload.serve):
            await super().story()

    def check_workload(self) -> None:
        """Check the steps that have failed."""
        self.workload.check(self.world.marks.hit)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.world.dismantle()
    return outcome
