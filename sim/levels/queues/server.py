"""The queues level in server mode: the server level with the workload of queues."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from sim.levels import server
from sim.levels.model.server import LEFT_OUT
from sim.levels.queues import group as queues_group
from sim.levels.server import Options
from sim.model.upgrade import Upgrade, first_level
from sim.workloads import queues

if TYPE_CHECKING:
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "queues"
FAMILIES: Final = tuple(sorted({*server.FAMILIES, *queues.FAMILIES} - LEFT_OUT))
MARKS: Final = ()
WORK: Final = {"workflows": 15, "grants": 5}


class Seed(server.Seed, queues_group.Seed):
    """One seed of this level: the machines of the server level, and the clients of queues."""

    def make_upgrade(self) -> Upgrade:
        """Return the upgrade of a seed that begins at an old format level."""
        group = self.group
        operator = group.operator if len(group.machines) > 1 else None
        return Upgrade(group.machines, operator, [group.client, *group.workers])

    def check_workload(self) -> None:
        """Check the admissions, and the inputs of the debounced runs."""
        self.workload.check(has_workers=True)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    options = options or Options()
    level = first_level(seed, options.without)
    options = replace(options, without=options.without | LEFT_OUT)
    return Seed(seed, options, format_level=level).run()
