"""The queues level on a group: the cluster level with the workload of queues."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL
from sim.cluster.fault_plan import AWAY
from sim.levels import cluster
from sim.levels.model.group import LEFT_OUT
from sim.levels.schedules.group import Options
from sim.model.upgrade import Upgrade, first_level
from sim.workloads import queues, schedules
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "queues"
FAMILIES: Final = (*(one for one in cluster.FAMILIES if one not in LEFT_OUT), *queues.FAMILIES)
MARKS: Final = ()
WORK: Final = {"workflows": 15, "reigns": 2}
LIFE_S: Final = 3


class Seed(cluster.Seed):
    """One seed of this level."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflows that the clients start, beside those that the level expects."""
        return [*queues.WORKFLOWS, *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients that use the queues."""
        ledger, without = self.group.ledger, self.options.without
        is_old = self.group.machines[0].settings.format_level < NEWEST_LEVEL
        planned = self.make_upgrade() if is_old else None
        self.workload = queues.QueueClients(
            self.seed, self.callers, ledger, without, life_s=LIFE_S, planned=planned
        )
        return [self.workload]

    def make_upgrade(self) -> Upgrade:
        """Return the upgrade of a seed that begins at an old format level."""
        return Upgrade(self.group.machines, self.group.operator)

    def check_workload(self) -> None:
        """Check the admissions, and the inputs of the debounced runs."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    options = options or Options()
    without, level = options.without | LEFT_OUT, first_level(seed, options.without)
    if level < NEWEST_LEVEL:
        without |= {AWAY}  # An upgrade needs every member.
    keys = schedules.keys_of(seed)
    lived = Seed(seed, cluster.Options(without, options.events_max, keys=keys, format_level=level))
    outcome = lived.run()
    lived.group.dismantle()
    return outcome
