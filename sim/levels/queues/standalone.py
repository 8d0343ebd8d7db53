"""The queues level: the full level with the workload of `sim.workloads.queues`."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL
from sim.levels import full
from sim.levels.model.standalone import LEFT_OUT
from sim.levels.schedules.standalone import Options
from sim.model.upgrade import Upgrade, first_level
from sim.workloads import queues, schedules

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "queues"
FAMILIES: Final = (*(name for name in full.FAMILIES if name not in LEFT_OUT), *queues.FAMILIES)
MARKS: Final = ()
WORK: Final = {"workflows": 20, "recoveries": 2}
LIFE_S: Final = 20


class Seed(full.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        level = self._first_level = first_level(seed, options.without)
        without, keys = options.without | LEFT_OUT, schedules.keys_of(seed)
        super().__init__(seed, full.Options(without, options.events_max, keys=keys))
        self.world.settings = replace(self.world.settings, format_level=level)

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the workflows that the clients start."""
        return queues.WORKFLOWS

    def make_clients(self) -> list[Any]:
        """Return the clients that use the queues."""
        without = self.options.without
        planned = Upgrade([self.world]) if self._first_level < NEWEST_LEVEL else None
        self.workload = queues.QueueClients(
            self.seed, self.world, self.ledger, without, life_s=LIFE_S, planned=planned
        )
        return [self.workload]

    def check_workload(self) -> None:
        """Check the admissions, and the inputs of the debounced runs."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.world.dismantle()
    return outcome
