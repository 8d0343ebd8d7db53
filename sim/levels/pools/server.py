"""The server level with pools that the workers and the client serve.

In every third seed the only faults are orderly closes, which must repeat no step.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import server
from sim.levels.model.server import LEFT_OUT
from sim.levels.server import Options
from sim.workloads import pools
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from fusee.testing.world.world import Settings
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "pools"
FAMILIES: Final = tuple(one for one in server.FAMILIES if one not in LEFT_OUT)
MARKS: Final = pools.MARKS
WORK: Final = {"workflows": 8, "steps": 20, "grants": 5}
CALM: Final = frozenset({server.GROUP, server.ENCRYPTION, "worker-close", "worker-join"})


class Seed(server.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        self._is_calm = pools.is_calm(seed)
        left_out = frozenset(server.FAMILIES) - CALM if self._is_calm else LEFT_OUT
        super().__init__(seed, replace(options, without=options.without | left_out))

    def adjust(self, settings: Settings) -> Settings:
        """In a calm seed, let the steps of a closing process end."""
        return replace(settings, drain_s=pools.CALM_DRAIN_S) if self._is_calm else settings

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflows that use pools, beside those that the level expects."""
        self.workload = pools.PoolWorkload(ledger, is_calm=self._is_calm)
        return [*self.workload.workflows, *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients."""
        return self.workload.clients(self.callers, self.seed)

    async def story(self) -> None:
        """Let every worker and the client serve during the story of the server level."""
        async with pools.serving([self.group.client, *self.group.workers], self.workload.serve):
            await super().story()

    def check_workload(self) -> None:
        """Check the steps that have failed."""
        self.workload.check(self.world.marks.hit)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    return Seed(seed, options or Options()).run()
