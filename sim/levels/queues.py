"""The queues level: the full level with the workload of `sim.workloads.queues`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from sim.levels import full
from sim.levels.model import LEFT_OUT
from sim.levels.schedules import Options
from sim.workloads import queues
from sim.workloads.schedules import keys_of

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

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the workflows that the clients start."""
        return queues.WORKFLOWS

    def make_clients(self) -> list[Any]:
        """Return the clients that use the queues."""
        without = self.options.without
        self.workload = queues.QueueClients(
            self.seed, self.world, self.ledger, without, life_s=LIFE_S
        )
        return [self.workload]

    def check_workload(self) -> None:
        """Check the admissions, and the inputs of the debounced runs."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    options = options or Options()
    lived = Seed(
        seed, full.Options(options.without | LEFT_OUT, options.events_max, keys=keys_of(seed))
    )
    outcome = lived.run()
    lived.world.dismantle()
    return outcome
