"""The cluster level with an operator who shrinks the group and changes its addresses.

    shrink    the group begins with five replicas. Two are removed, and may keep running
    address   one replica, some or all come back at new addresses, once or twice

The real commands run under the cluster level's faults, often with too short a timeout, and are
repeated until they succeed. The other actions and mistakes of operators are left to that level.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from sim.cluster.fault_plan import FAULTS_S
from sim.cluster.growth import GROWTH
from sim.cluster.operator import FOR_GOOD_S
from sim.cluster.operator_errors import MISHAPS
from sim.levels import cluster

if TYPE_CHECKING:
    from fusee.testing.world.outcome import SeedOutcome
    from sim.cluster.machine import Machine

NAME: Final = "members"
LEFT_OUT: Final = frozenset({GROWTH, *MISHAPS})
FAMILIES: Final = ("address", "shrink", *(one for one in cluster.FAMILIES if one not in LEFT_OUT))
MARKS: Final = (
    "address:again", "address:all", "address:done", "address:some", "replace:of-primary",
    "retired:comes-back", "retired:stays", "shrink:again", "shrink:done", "shrink:of-absent",
)  # fmt: skip
WORK: Final = cluster.WORK
SHRINK_SHARE: Final = 0.6


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = cluster.EVENTS_MAX
    clients_max: int = 4


class Seed(cluster.Seed):
    """One seed of this level."""

    def __init__(self, seed: int, options: Options) -> None:
        random = self._random = stream(seed, "members")
        shrinks = random.random() < SHRINK_SHARE and "shrink" not in options.without
        self.members = 5 if shrinks else 3
        without = options.without | LEFT_OUT
        super().__init__(seed, cluster.Options(without, options.events_max, options.clients_max))
        self._removed = self._draw_removed() if shrinks else []
        moves = random.choice([0, 1, 2] if shrinks else [1, 2])
        self._moves = 0 if "address" in without else moves

    def _draw_removed(self) -> list[Machine]:
        """Draw two machines, including one that will be switched off: the rest must run."""
        machines = self.group.machines
        removed = self._random.sample(machines, 2)
        sick = machines[self.weather.sick]
        if self.weather.away_s is not None:
            self.world.marks.hit("shrink:of-absent")
            removed = [sick, next(one for one in removed if one is not sick)]
        for machine in removed:
            machine.has_successor = True  # It keeps its disk, so that no operator replaces it.
        return removed

    async def story(self) -> None:
        """Begin the changes at random moments of the first phase of faults."""
        changes = [self._change_addresses() for _ in range(self._moves)]
        await asyncio.gather(super().story(), self._shrink(), *changes)

    async def _shrink(self) -> None:
        if self._removed:
            await self._wait()
            off_s = self._random.choice([None, 0.0, 0.5, FOR_GOOD_S])
            self.group.operator.shrink(*self._removed, off_s)

    async def _change_addresses(self) -> None:
        await self._wait()
        operator, random = self.group.operator, self._random
        staying = [one for one in self.group.machines if one not in self._removed]
        chosen = random.sample(staying, random.randint(1, len(staying)))
        moved = [one for one in chosen if not operator.sees_to(one.member_slot)]
        self.world.marks.hit(f"address:{'all' if len(moved) == len(staying) else 'some'}")
        operator.change_addresses(*moved, after_s=random.choice([0.0, 0.5]))

    async def _wait(self) -> None:
        await self.world.sleep(self._random.random() * FAULTS_S * 0.8)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.group.dismantle()
    return outcome
