"""The streams level on a group: the cluster level with the workload of streams.

It keeps the damaged and the lost disks, so that items also travel in checkpoints.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL
from sim.cluster.fault_plan import AWAY
from sim.levels import cluster
from sim.levels.model import group as model_group
from sim.levels.schedules.group import Options
from sim.model.upgrade import Upgrade
from sim.workloads import streams
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "streams"
LEFT_OUT: Final = model_group.LEFT_OUT - {"lose-disk", "rot", "starve"}
FAMILIES: Final = (*(one for one in cluster.FAMILIES if one not in LEFT_OUT), *streams.FAMILIES)
MARKS: Final = ("check:checkpoint", "store:exchanged")
WORK: Final = {"items": 60, "restarts": 6, "read": 120, "reigns": 2}
LIFE_S: Final = 2


class Seed(cluster.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        workload = self.workload = streams.StreamWorkload(seed, options.without, LIFE_S)
        without, level = options.without | LEFT_OUT, workload.first_level
        if level < NEWEST_LEVEL:
            without |= {AWAY, "lose-disk"}  # An upgrade needs every member.
        chosen = cluster.Options(
            without, options.events_max, keys=workload.keys, format_level=level
        )
        super().__init__(seed, chosen)
        workload.enlarge_segments(self.group.machines)
        if (starvation := self.group.service.starvation) is not None:
            starvation.may_repeat = True  # No outcome of a writer is forwarded (SW-4).

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflow that writes, beside those that the level expects."""
        return [*self.workload.workflows(service), *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients that start runs and read their streams."""
        upgrade = Upgrade(self.group.machines, self.group.operator)
        return self.workload.clients(self.callers, self.group.ledger, upgrade)

    def check_workload(self) -> None:
        """Compare the durable entries with what was written."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.group.dismantle()
    return lived.workload.with_counters(outcome)
