"""The cluster level with pools that all three replicas serve.

In every third seed the only faults are handovers and a rolling deploy, which must repeat no step.
At least one replica is not closing then, because a closing one records no outcome of a served step.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from fusee.testing.world.seeds import stream
from sim.checkers.facts import TEST_KEY
from sim.cluster.fault_plan import FAULTS_S
from sim.levels import cluster
from sim.levels.model.group import LEFT_OUT
from sim.levels.schedules.group import Options
from sim.workloads import pools
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "pools"
FAMILIES: Final = tuple(one for one in cluster.FAMILIES if one not in LEFT_OUT)
MARKS: Final = pools.MARKS
WORK: Final = {"workflows": 8, "steps": 20, "reigns": 2}
CALM: Final = frozenset({"handover"})
CLOSES: Final = 8


class Seed(cluster.Seed):
    """One seed of this level. Every fourth one encrypts."""

    def __init__(self, seed: int, options: Options) -> None:
        self._is_calm = pools.is_calm(seed)
        left_out = frozenset(cluster.FAMILIES) - CALM if self._is_calm else LEFT_OUT
        keys = (TEST_KEY,) if seed % 4 == 1 else ()
        without = options.without | left_out
        self._deposes = "handover" not in without
        super().__init__(seed, cluster.Options(without, options.events_max, keys=keys))
        self._rolls = self._is_calm and "close" not in options.without
        for machine in self.group.machines if self._is_calm else ():
            machine.settings = replace(machine.settings, drain_s=pools.CALM_DRAIN_S)

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflows that use pools, beside those that the level expects."""
        self.workload = pools.PoolWorkload(ledger, is_calm=self._is_calm, interrupts=self._deposes)
        return [*self.workload.workflows, *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients."""
        return self.workload.clients(self.callers, self.seed)

    async def story(self) -> None:
        """Let every replica serve during the story of the cluster level."""
        async with pools.serving(self.group.machines, self.workload.serve):
            await asyncio.gather(super().story(), self._roll())

    async def _roll(self) -> None:
        random = stream(self.seed, "rolling deploy")
        for _ in range(CLOSES * self._rolls):
            await self.world.sleep(random.uniform(0, 2 * FAULTS_S / CLOSES))
            processes = [one.process for one in self.group.machines]
            staying = [
                one for one in processes if one and one.is_open and not one.is_asked_to_close
            ]
            if len(staying) > 1 and not self.callers.is_peace:
                self.world.marks.hit("fault:close")
                random.choice(staying).close()

    def check_workload(self) -> None:
        """Check the steps that have failed."""
        self.workload.check(self.world.marks.hit)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.group.dismantle()
    return outcome
