"""The streams level: the full level with the workload of `sim.workloads.streams`."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import full
from sim.levels.model.standalone import LEFT_OUT
from sim.levels.schedules.standalone import Options
from sim.model.upgrade import Upgrade
from sim.workloads import streams

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "streams"
FAMILIES: Final = (*(name for name in full.FAMILIES if name not in LEFT_OUT), *streams.FAMILIES)
MARKS: Final = ()
WORK: Final = {"items": 150, "restarts": 15, "read": 300, "recoveries": 2}
LIFE_S: Final = 20


class Seed(full.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        self.workload = streams.StreamWorkload(seed, options.without, LIFE_S)
        without, keys = options.without | LEFT_OUT, self.workload.keys
        super().__init__(seed, full.Options(without, options.events_max, keys=keys))
        self.world.settings = replace(self.world.settings, format_level=self.workload.first_level)
        self.workload.enlarge_segments([self.world])

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the workflow that writes."""
        return self.workload.workflows(self.service)

    def make_clients(self) -> list[Any]:
        """Return the clients that start runs and read their streams."""
        return self.workload.clients(self.world, self.ledger, Upgrade([self.world]))

    def check_workload(self) -> None:
        """Compare the durable entries with what was written."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.world.dismantle()
    return lived.workload.with_counters(outcome)
