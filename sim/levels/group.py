"""The group level: the protocol level, with the real log of every replica down to its bytes.

Power may fail inside any disk call of a log operation or an opening, and damage hits 512-byte
units. Each log is paired with the protocol level's disk model, and the two must agree. In one seed
of four, outages damage the logs of several replicas anywhere, and the replicas must repair them.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from sim.levels import protocol
from sim.levels.protocol import Options, outcome_of
from sim.log_damage import LOG_DAMAGE_MARKS
from sim.protocol.disk_images import DiskImageChecker, check_superblock
from sim.protocol.outage import Outage
from sim.protocol.plan import FAMILIES as FAULTS
from sim.protocol.plan import draw_plan
from sim.protocol.repairable_disk import RepairableDisk
from sim.protocol.world import FAULTS_END_NS, PEACE_NS, World

if TYPE_CHECKING:
    from fusee.testing.world.outcome import SeedOutcome
    from sim.protocol.plan import Plan

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "group"
FAMILIES: Final = (*FAULTS, "log-damage")
_LOG_DAMAGE_SHARE: Final = 0.25
WORK: Final = {"decided": 10, "messages": 300, "reads": 5, "trials": 1}
_NOT_HERE: Final = ("beyond:", "members:", "set-back:", "upgrade:")
MARKS: Final = (
    *(m for m in protocol.MARKS if not m.startswith(_NOT_HERE)),
    "rot:superblock",
    *LOG_DAMAGE_MARKS,
    *(f"log-damage:{what}" for what in ("candidate", "gap", "on-all", "rebuilt", "undecided")),
)


class GroupWorld(World):
    """A world whose members have real logs."""

    def __init__(self, seed: int, plan: Plan, *, has_outages: bool = False) -> None:
        self._disks = [
            RepairableDisk(slot, plan.members, plan.kept, stream(seed, f"log {slot}"))
            for slot in range(plan.members)
        ]
        super().__init__(seed, plan, self._disks.__getitem__)
        self._platters = DiskImageChecker(self, self._disks, seed)
        if has_outages:
            self._beyond = Outage(self, seed, self._disks)

    def run(self) -> None:
        """Run the group until it converges, then check all copies of its superblocks."""
        self._platters.start()
        self.at(FAULTS_END_NS + PEACE_NS // 3, self._decide_by_hand)
        super().run()
        for slot, disk in enumerate(self._disks):
            check_superblock(disk.platters, slot)

    def _decide_by_hand(self) -> None:
        """Act as the operator and give up a batch that the group cannot decide (V-14).

        The group is right to wait if old damage has put a second copy in doubt, in addition to the
        one copy of a batch that a seed may damage.
        """
        for member in self.members:
            batch = member.state.undecided if member.is_up else None
            if batch is not None and any(batch.op in disk.littered_ops for disk in self._disks):
                member.give_up(batch)


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    if "log-damage" in options.without or not has_outages(seed):
        return outcome_of(seed, GroupWorld(seed, draw_plan(seed, options.without)))
    # Outages keep track of which batches survive, so they are the only damage in their seeds.
    plan = replace(draw_plan(seed, options.without | {"rot", "garbage"}), away=0)
    return outcome_of(seed, GroupWorld(seed, plan, has_outages=True))


def has_outages(seed: int) -> bool:
    """Return whether a seed damages logs anywhere."""
    return stream(seed, "has outages").random() < _LOG_DAMAGE_SHARE
