"""Operator actions and mistakes, while other faults continue.

replace-well   a healthy member is replaced by a new machine, and may keep running
set-back       the faulty disk is restored from an older copy: it must be barred, and is replaced
mixed-up       a machine is started on another member's directory: it must be refused
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.cluster.operator import FOR_GOOD_S
from sim.cluster.snapshots import Snapshot

if TYPE_CHECKING:
    from random import Random

    from sim.cluster.group import SimCluster
    from sim.cluster.machine import Machine

MISHAPS: Final = {"replace-well": 0.08, "set-back": 0.12, "mixed-up": 0.1}
"""With the share of seeds that have it. They are long stories, and one brings a fourth machine."""
MISHAP_MARKS: Final = (
    *(f"fault:{kind}" for kind in MISHAPS),
    "replace:of-primary", "retired:stays", "retired:comes-back", "retired:unaware",
    "retired:aware", "retired:off", "set-back:barred", "set-back:replaced", "refused:set-back",
    "refused:of-another",
)  # fmt: skip
LOOK_S: Final = 0.02
RESTART: Final = 0.03
"""How often a look restarts a machine that was copied: the others' disks note that (RM-1)."""


class OperatorErrors:
    """Performs each kind of action at most once per fault phase, when there is an opportunity."""

    def __init__(
        self, random: Random, without: frozenset[str], oftener: float, group: SimCluster, sick: int
    ) -> None:
        drawn = [kind for kind, share in MISHAPS.items() if random.random() < share * oftener]
        self.kinds = [kind for kind in drawn if kind not in without]
        self._random = random
        self._group = group
        self._sick = group.machines[sick]
        self._snapshot: Snapshot | None = None

    async def happen(self, kind: str, within_s: float) -> None:
        """Wait for some part of a storm, and then for an occasion, until this is cancelled."""
        world = self._group.world
        await world.sleep(self._random.random() * within_s * 0.7)
        while not getattr(self, "_" + kind.replace("-", "_"))():
            await world.sleep(LOOK_S)
        world.marks.hit(f"fault:{kind}")
        world.trace.add(world.now_us, "fault", kind)

    def _replace_well(self) -> bool:
        group, random = self._group, self._random
        well = [one for one in group.witness.members if one.is_serving and self._is_spared(one)]
        primary = group.primary
        # A new machine remembers nothing, and would believe a copy.
        if primary is None or primary.world not in well or self._sick.is_set_back:
            return False
        old = primary.world if random.random() < 0.4 else random.choice(well)
        group.succeed(old, off_s=random.choice([None, 0.0, 0.5, FOR_GOOD_S]))
        return True

    def _set_back(self) -> bool:
        """Take a copy of the bad disk; put it back when the others know more than that."""
        group, sick, snapshot = self._group, self._sick, self._snapshot
        if sick.has_successor or not self._is_spared(sick):
            return False
        if snapshot is None or snapshot.is_of_a_lost_disk:
            self._snapshot = Snapshot(sick)
            return False
        if not snapshot.would_be_noticed():
            if sick.is_serving and self._random.random() < RESTART:
                sick.crash()
            return False
        snapshot.restore()
        group.operator.await_barring(sick)
        return True

    def _mixed_up(self) -> bool:
        one, other = self._random.sample(self._group.machines, 2)
        if not (one.is_serving and other.is_serving) or one.name == other.name:
            return False
        one.mount(other)
        return True

    def _is_spared(self, machine: Machine) -> bool:
        """Whether no operator is busy with its slot."""
        return not self._group.operator.sees_to(machine.member_slot)
