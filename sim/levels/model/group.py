"""The model level on a group: the cluster level with the generated programs of the model level.

Disk faults and changes of membership are left to the cluster level, so that a seed spends its time
on workflows and failovers.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL
from sim.cluster.fault_plan import AWAY
from sim.cluster.growth import GROWTH
from sim.cluster.operator_errors import MISHAPS
from sim.cluster.starvation import STARVE
from sim.levels import cluster
from sim.model import workload
from sim.model.sharing import sharing_of
from sim.model.upgrade import Upgrade

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "model"
LEFT_OUT: Final = frozenset(
    {"corrupt", "garbage", "lose-disk", "retention", "rot", GROWTH, STARVE, *MISHAPS}
)
FAMILIES: Final = (*(name for name in cluster.FAMILIES if name not in LEFT_OUT), *workload.FAMILIES)
MARKS: Final = workload.MARKS
WORK: Final = {"workflows": 6, "steps": 20, "reigns": 2}
PATIENCE_S: Final = 25.0
"""How long the last runs may record nothing. A run that keeps crashing is delayed by 10 s."""
LONG_MS: Final = 400
"""The longest duration in a program. Waiting is not free here, because heartbeats go on."""


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = cluster.EVENTS_MAX
    clients_max: int = 4


class Seed(cluster.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        self.workload = workload.ModelWorkload(seed, options.without, LONG_MS)
        without = options.without | LEFT_OUT
        if self.workload.first_level < NEWEST_LEVEL:
            without |= {AWAY}  # An upgrade needs every member.
        super().__init__(
            seed,
            cluster.Options(
                without,
                options.events_max,
                options.clients_max,
                keys=self.workload.keys,
                format_level=self.workload.first_level,
            ),
        )

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflow that executes generated programs."""
        return self.workload.workflows(service, ledger)

    def make_clients(self) -> list[Any]:
        """Return the clients whose replies the model checks."""
        return self.workload.clients(
            self.callers,
            self.world.wall_us,
            self.options.clients_max,
            PATIENCE_S,
            Upgrade(self.group.machines, self.group.operator),
            has_big=self.weather.has_big,
        )

    def check_workload(self) -> None:
        """Compare the seed with the model."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    with sharing_of(seed):
        outcome = lived.run()
    lived.group.dismantle()
    return lived.workload.with_coverage(outcome)
