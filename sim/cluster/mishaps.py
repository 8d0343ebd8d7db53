"""What people do to a group while everything else goes wrong.

replace-well   a member that is well gives its place to a new machine, and is not switched off
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.cluster.operator import FOR_GOOD_S

if TYPE_CHECKING:
    from random import Random

    from sim.cluster.group import WholeGroup
    from sim.cluster.machine import Machine

MISHAPS: Final = {"replace-well": 0.15}
"""With the share of seeds that have it. They are long stories, and one brings a fourth machine."""
MISHAP_MARKS: Final = (
    *(f"fault:{kind}" for kind in MISHAPS),
    "replace:of-primary", "retired:stays", "retired:comes-back", "retired:unaware",
    "retired:aware", "retired:off",
)  # fmt: skip
LOOK_S: Final = 0.02


class Mishaps:
    """Each kind comes once in a storm, if it finds its occasion."""

    def __init__(
        self, random: Random, without: frozenset[str], group: WholeGroup, sick: int
    ) -> None:
        drawn = [kind for kind, share in MISHAPS.items() if random.random() < share]
        self.kinds = [kind for kind in drawn if kind not in without]
        self._random = random
        self._group = group
        self._sick = group.machines[sick]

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
        if primary is None or primary.world not in well:
            return False
        old = primary.world if random.random() < 0.4 else random.choice(well)
        group.succeed(old, off_s=random.choice([None, 0.0, 0.5, FOR_GOOD_S]))
        return True

    def _is_spared(self, machine: Machine) -> bool:
        """Whether no operator is busy with its slot."""
        return not self._group.operator.sees_to(machine.member_slot)
