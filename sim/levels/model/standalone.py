"""The model level: the full level with generated programs that a model of the semantics checks.

Disk faults are left to the full level, so that a seed spends its time on the workflows.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import full
from sim.model import workload
from sim.model.sharing import sharing_of
from sim.model.upgrade import Upgrade

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "model"
LEFT_OUT: Final = frozenset({"damage", "garbage"})
FAMILIES: Final = (*(name for name in full.FAMILIES if name not in LEFT_OUT), *workload.FAMILIES)
MARKS: Final = workload.MARKS
WORK: Final = {"workflows": 10, "steps": 30, "recoveries": 2}
PATIENCE_S: Final = 50_000.0
"""How long the last runs may record nothing. Each restart may take an hour."""
LONG_MS: Final = 40_000
"""The longest duration in a program. It exceeds the grace periods of 30 s."""


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = full.EVENTS_MAX
    clients_max: int = 4


class Seed(full.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        long_ms = LONG_MS if seed % 3 == 0 else 600
        self.workload = workload.ModelWorkload(seed, options.without, long_ms)
        without = options.without | LEFT_OUT
        super().__init__(
            seed,
            full.Options(
                without,
                options.events_max,
                clients_max=options.clients_max,
                keys=self.workload.keys,
            ),
        )
        self.world.settings = replace(self.world.settings, format_level=self.workload.first_level)

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the workflow that executes generated programs."""
        return self.workload.workflows(self.service, self.ledger)

    def make_clients(self) -> list[Any]:
        """Return the clients whose replies the model checks."""
        return self.workload.clients(
            self.world,
            self.world.wall_us,
            self.options.clients_max,
            PATIENCE_S,
            Upgrade([self.world]),
            has_big=self.weather.settings.sizes.next_bytes > 1 << 20,
        )

    def check_workload(self) -> None:
        """Compare the seed with the model."""
        self.workload.check()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    with sharing_of(seed):
        outcome = lived.run()
    lived.world.dismantle()
    return lived.workload.with_coverage(outcome)
