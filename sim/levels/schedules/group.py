"""The schedules level on a group: the cluster level with the workload of schedules."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from sim.levels import cluster
from sim.levels.model.group import LEFT_OUT
from sim.workloads import schedules
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "schedules"
FAMILIES: Final = (*(one for one in cluster.FAMILIES if one not in LEFT_OUT), *schedules.FAMILIES)
MARKS: Final = ()
WORK: Final = {"workflows": 15, "reigns": 2}
RETENTION_S: Final = 2
LIFE_S: Final = 4
"""Waiting is not free here, because heartbeats go on."""


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = cluster.EVENTS_MAX


class Seed(cluster.Seed):
    """One seed of this level."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflow that the schedules start, beside those that the level expects."""
        return [schedules.make_job(RETENTION_S), *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients that manage the schedules.

        They use the true time. One machine's clock may be an hour ahead, and the group ignores it.
        """
        ledger, without = self.group.ledger, self.options.without
        self.workload = schedules.ScheduleClients(
            self.seed, self.callers, lambda: self.world.now_us, ledger, without, life_s=LIFE_S
        )
        return [self.workload]

    def check_workload(self) -> None:
        """Check the runs that the schedules have started."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    options = options or Options()
    without, keys = options.without | LEFT_OUT, schedules.keys_of(seed)
    lived = Seed(seed, cluster.Options(without, options.events_max, keys=keys))
    outcome = lived.run()
    lived.group.dismantle()
    return outcome
