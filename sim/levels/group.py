"""The group level: the protocol level with the real log of every member, down to its bytes.

Power is lost inside any call of a duty or an opening; the damage is done to 512-byte units.
Beside every log stands the disk that the protocol level models, and the two must agree.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.seeds import stream
from sim.levels.protocol import MARKS, Options, outcome_of
from sim.protocol.logged_disk import LoggedDisk
from sim.protocol.plan import FAMILIES, draw_plan
from sim.protocol.world import FAULTS_END_NS, PEACE_NS, World

if TYPE_CHECKING:
    from fusee.testing.outcome import SeedOutcome

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "group"
WORK: Final = {"decided": 10, "messages": 300, "reads": 5}


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    plan = draw_plan(seed, options.without)

    disks = [
        LoggedDisk(slot, plan.members, plan.kept, stream(seed, f"log {slot}"))
        for slot in range(plan.members)
    ]
    world = World(seed, plan, disks.__getitem__)
    world.at(FAULTS_END_NS + PEACE_NS // 3, _decide_by_hand, world, disks)
    return outcome_of(seed, world)


def _decide_by_hand(world: World, disks: list[LoggedDisk]) -> None:
    """Be the operator whom a group rightly waits for (V-14): old damage has added a doubt to the
    one copy of a batch that a seed may damage."""
    for member in world.members:
        batch = member.state.undecided if member.is_up else None
        if batch is not None and any(batch.op in disk.littered_ops for disk in disks):
            member.give_up(batch)
