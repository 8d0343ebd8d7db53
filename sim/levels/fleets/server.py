"""The server level with two or three fleets, whose workflows move among them.

Every fifth seed is *calm*: it has deploys and moves but no faults, and must repeat no step.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from fusee.base.fleets import DEFAULT_FLEET
from fusee.testing.world.seeds import stream
from sim.fleets import application, operator
from sim.levels import cluster, server
from sim.levels.server import Options

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from fusee.testing.world.world import Settings
    from sim.checkers.ledger import Ledger
    from sim.server.faults import WorkerFaults
    from sim.workloads.interpreter import Service

NAME: Final = "fleets"
SCHEDULE: Final = "schedule"
FAMILIES: Final = (*server.FAMILIES, *operator.FAMILIES, SCHEDULE)
MARKS: Final = (
    *(f"change:{kind}" for kind in operator.FAMILIES),
    "fleet:moved", "fleet:retired", "fleet:open-run-moved", "fleet:id-reused", "fleet:calm",
)  # fmt: skip
WORK: Final = {"workflows": 8, "steps": 20, "grants": 5}
NOT_CALM: Final = (frozenset(server.FAMILIES) | {"fleet-hang"}) - {
    server.GROUP, server.ENCRYPTION, "stored-calls", "retention", "slow", "worker-join",
}  # fmt: skip
CALM_DRAIN_S: Final = 10.0
"""Long enough for every step of a program."""


class Seed(server.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        self._is_calm = seed % 5 == 4
        if self._is_calm:
            options = replace(options, without=options.without | NOT_CALM)
        random = self._random = stream(seed, "fleets")
        self._fleets = random.sample([DEFAULT_FLEET, "east", "west"], random.choice([2, 2, 3]))
        super().__init__(seed, options)
        self.group.ledger.is_calm = self._is_calm
        for name in application.PERFORMERS:
            self.group.registry.newest(name).retention_s = self.weather.retention_s

    def draw_workers(self, without: frozenset[str]) -> WorkerFaults:
        """Add workers until each fleet has one from the start, and some have two."""
        drawn, count = super().draw_workers(without), len(self._fleets)
        are_local = (drawn.are_local * 3)[: count + self._random.randint(0, 2)]
        return replace(drawn, are_local=are_local, initial_count=count - 1 + drawn.initial_count)

    def adjust(self, settings: Settings) -> Settings:
        """In a calm seed, let the steps of a closing worker end."""
        return replace(settings, drain_s=CALM_DRAIN_S) if self._is_calm else settings

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflows of all fleets. In every seventh seed, two of them share a queue."""
        return application.workflows(service, has_queue=self.seed % 7 == 6)

    def make_clients(self) -> list[Any]:
        """Return a client for each workflow, those that some seeds have, and the operator."""
        random, group = self._random, self.group
        ids = [f"order-{number}" for number in range(random.choice([2, 4, 10]))]
        author = application.ParentGenerator(random, ids, has_big=False, long_ms=cluster.LONG_MS)
        callers: Any = self.callers
        clients: list[Any] = [
            application.FleetClient(
                callers, group.ledger, group.registry.newest(name), author,
                stream(self.seed, f"client {name}"), ids,
            )
            for name in application.PERFORMERS[: self.options.clients_max]
        ]  # fmt: skip
        if random.random() < 0.3 and SCHEDULE not in self.options.without:
            clients.append(application.ScheduleClient(callers, group.registry.newest("mail")))
        changes = operator.FleetOperator(
            stream(self.seed, "changes"), group, callers, self._fleets, self.options.without
        )
        return [*clients, *self.make_storing_clients(), changes]

    def check_workload(self) -> None:
        """Note what the seed has reached. The checkers of the server level do the rest."""
        homes, marks = self.group.leases.homes, self.world.marks
        if self._is_calm:
            marks.hit("fleet:calm")
        for workflow_id, newest in homes.facts.newest.items():
            if len({homes.of_run(f"{workflow_id}/{nth}") for nth in range(1, newest + 1)}) > 1:
                marks.hit("fleet:id-reused")


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    return Seed(seed, options or Options()).run()
