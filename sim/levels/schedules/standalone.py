"""The schedules level: the full level with the workload of `sim.workloads.schedules`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from sim.levels import full
from sim.levels.model.standalone import LEFT_OUT
from sim.workloads import schedules

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "schedules"
FAMILIES: Final = (*(name for name in full.FAMILIES if name not in LEFT_OUT), *schedules.FAMILIES)
MARKS: Final = ()
WORK: Final = {"workflows": 40, "recoveries": 2}
LIFE_S: Final = 20


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = full.EVENTS_MAX


class Seed(full.Seed):
    """One seed of this level."""

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the workflow that the schedules start."""
        return [schedules.make_job()]

    def make_clients(self) -> list[Any]:
        """Return the clients that manage the schedules."""
        world, without = self.world, self.options.without
        self.workload = schedules.ScheduleClients(
            self.seed, world, world.wall_us, self.ledger, without, life_s=LIFE_S
        )
        return [self.workload]

    def check_workload(self) -> None:
        """Check the runs that the schedules have started."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    options = options or Options()
    without, keys = options.without | LEFT_OUT, schedules.keys_of(seed)
    lived = Seed(seed, full.Options(without, options.events_max, keys=keys))
    outcome = lived.run()
    lived.world.dismantle()
    return outcome
