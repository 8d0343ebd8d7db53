"""The database level on a group: the cluster level with the workload of the database."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL
from sim.cluster.fault_plan import AWAY
from sim.levels import cluster
from sim.levels.model.group import LEFT_OUT
from sim.levels.schedules.group import Options
from sim.model.upgrade import Upgrade
from sim.workloads import database
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "database"
FAMILIES: Final = (*(one for one in cluster.FAMILIES if one not in LEFT_OUT), *database.FAMILIES)
MARKS: Final = ()
WORK: Final = {"workflows": 6, "steps": 15, "reigns": 2}
LIFE_S: Final = 2


class Seed(cluster.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        workload = self.workload = database.DatabaseWorkload(seed, options.without)
        without, level = options.without | LEFT_OUT, workload.first_level
        if level < NEWEST_LEVEL:
            without |= {AWAY}  # An upgrade needs every member.
        chosen = cluster.Options(
            without, options.events_max, keys=workload.keys, format_level=level
        )
        super().__init__(seed, chosen)

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the bank's workflows, beside those that the level expects."""
        return [*self.workload.bank.workflows, *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients that place orders."""
        upgrade = Upgrade(self.group.machines, self.group.operator)
        return self.workload.clients(self.callers, self.group.ledger, upgrade, LIFE_S)

    def check_workload(self) -> None:
        """Check the orders and their entries."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.group.dismantle()
    lived.workload.bank.close()
    return outcome
