"""The streams level in server mode: the server level with the workload of streams."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import server
from sim.levels.model.server import LEFT_OUT
from sim.levels.server import Options
from sim.levels.streams import group as streams_group
from sim.model.upgrade import Upgrade
from sim.workloads import streams
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "streams"
FAMILIES: Final = tuple(sorted({*server.FAMILIES, *streams.FAMILIES} - LEFT_OUT))
MARKS: Final = ("lease:moved",)
WORK: Final = {"items": 60, "restarts": 6, "read": 120, "grants": 5}


class Seed(server.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        workload = self.workload = streams.StreamWorkload(
            seed, options.without, streams_group.LIFE_S
        )
        options = replace(options, without=options.without | LEFT_OUT)
        super().__init__(seed, options, workload.keys, workload.first_level)
        workload.enlarge_segments(self.group.machines)

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflow that writes, beside those that the level expects."""
        return [*self.workload.workflows(service), *workflows(service)]

    def make_clients(self) -> list[Any]:
        """Return the clients that start runs and read their streams."""
        group = self.group
        operator = group.operator if len(group.machines) > 1 else None
        upgrade = Upgrade(group.machines, operator, [group.client, *group.workers])
        return self.workload.clients(self.callers, group.ledger, upgrade)

    def check_workload(self) -> None:
        """Compare the durable entries with what was written."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    return lived.workload.with_counters(lived.run())
