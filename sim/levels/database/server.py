"""The database level in server mode: the server level with the workload of the database."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import server
from sim.levels.database.group import LIFE_S
from sim.levels.model.server import LEFT_OUT
from sim.levels.server import Options
from sim.model.upgrade import Upgrade
from sim.workloads import database
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "database"
FAMILIES: Final = tuple(sorted({*server.FAMILIES, *database.FAMILIES} - LEFT_OUT))
MARKS: Final = ()
WORK: Final = {"workflows": 6, "steps": 15, "grants": 5}


class Seed(server.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        workload = database.DatabaseWorkload(seed, options.without)
        self.workload = workload
        options = replace(options, without=options.without | LEFT_OUT)
        super().__init__(seed, options, workload.keys, workload.first_level)

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the bank's workflows, beside those that the level expects."""
        return [*self.workload.bank.workflows, *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients that place orders."""
        group = self.group
        operator = group.operator if len(group.machines) > 1 else None
        upgrade = Upgrade(group.machines, operator, [group.client, *group.workers])
        return self.workload.clients(self.callers, group.ledger, upgrade, LIFE_S)

    def check_workload(self) -> None:
        """Check the orders and their entries."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.workload.bank.close()
    return outcome
