"""The model level in server mode: the server level with the programs of the model level."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import server
from sim.levels.model import group as model_group
from sim.levels.server import Options
from sim.model import workload
from sim.model.sharing import sharing_of
from sim.model.upgrade import Upgrade

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "model"
LEFT_OUT: Final = frozenset({"retention", "stored-calls"})
FAMILIES: Final = tuple(sorted({*server.FAMILIES, *workload.FAMILIES} - LEFT_OUT))
MARKS: Final = (*server.LEASE_MARKS, "check:permits", "old:level-4", "old:level-5", "schedule:time")
WORK: Final = {"workflows": 6, "steps": 20, "grants": 5}


class Seed(server.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        self.workload = workload.ModelWorkload(seed, options.without, model_group.LONG_MS)
        options = replace(options, without=options.without | LEFT_OUT)
        super().__init__(seed, options, self.workload.keys, self.workload.first_level)

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflow that executes generated programs."""
        return self.workload.workflows(service, ledger)

    def make_clients(self) -> list[Any]:
        """Return the clients whose replies the model checks."""
        group = self.group
        operator = group.operator if len(group.machines) > 1 else None
        return self.workload.clients(
            self.callers,
            self.world.wall_us,
            self.options.clients_max,
            model_group.PATIENCE_S,
            Upgrade(group.machines, operator, [group.client, *group.workers]),
            has_big=self.weather.has_big,
        )

    def check_workload(self) -> None:
        """Compare the seed with the model."""
        self.workload.check(has_workers=True)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    with sharing_of(seed):
        return lived.workload.with_coverage(lived.run())
