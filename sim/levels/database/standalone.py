"""The database level: the full level with the workload of `sim.workloads.database`."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import full
from sim.levels.model.standalone import LEFT_OUT
from sim.levels.schedules.standalone import Options
from sim.model.upgrade import Upgrade
from sim.workloads import database

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "database"
FAMILIES: Final = (*(name for name in full.FAMILIES if name not in LEFT_OUT), *database.FAMILIES)
MARKS: Final = ()
WORK: Final = {"workflows": 12, "steps": 30, "recoveries": 2}
LIFE_S: Final = 20


class Seed(full.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        self.workload = database.DatabaseWorkload(seed, options.without)
        without, keys = options.without | LEFT_OUT, self.workload.keys
        super().__init__(seed, full.Options(without, options.events_max, keys=keys))
        self.world.settings = replace(self.world.settings, format_level=self.workload.first_level)

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the bank's workflows."""
        return self.workload.bank.workflows

    def make_clients(self) -> list[Any]:
        """Return the clients that place orders."""
        return self.workload.clients(self.world, self.ledger, Upgrade([self.world]), LIFE_S)

    def check_workload(self) -> None:
        """Check the orders and their entries."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.world.dismantle()
    lived.workload.bank.close()
    return outcome
