"""Corrupt batches on replicas that are down or running. A running one must find them (H-5)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from sim.protocol.disk import Condition

if TYPE_CHECKING:
    from random import Random

    from sim.protocol.member import Member
    from sim.protocol.world import World

EVERY_NS: Final = 20_000_000
STORE_DAMAGE: Final = 0.05
"""So often it is the run store."""
MET_NS: Final = 10_000_000
"""After so long, half of the time, somebody meets it before it is looked for."""


class BitRot:
    """Corrupts at most one copy of each batch: each op is assigned to one member."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._random = stream(seed, "decay")

    def start(self) -> None:
        """Begin, if the seed knows such damage."""
        if self._world.plan.rot:
            self._again()

    def _again(self) -> None:
        self._world.later(1 + int(self._random.expovariate(1 / EVERY_NS)), self._rot)

    def _rot(self) -> None:
        world, random = self._world, self._random
        if world.is_peace:
            return
        self._again()
        member = random.choice(world.members)
        if random.random() < STORE_DAMAGE and member.corrupt_store():
            world.counters["fault:damaged-store"] += 1
            world.marks.hit("store:damaged")
        op = 1 + int(random.random() * len(member.disk.frames))
        is_its_turn = op % world.plan.members == member.slot
        if member.is_up and is_its_turn and member.disk.whole(op) is not None:
            member.disk.rot_late(op)
            if member.disk.frames[op - 1].condition is not Condition.WHOLE:
                world.counters["fault:rot-while-up"] += 1
                world.marks.hit("rot:while-up")
                if random.random() < 0.5:
                    world.later(int(random.expovariate(1 / MET_NS)), member.miss, op)

    def at_rest(self, member: Member, random: Random) -> None:
        """Damage the log of a member that is about to come back, near its end."""
        world, frames = self._world, member.disk.frames
        if random.random() >= world.plan.rot or not frames:
            return
        back = min(int(random.expovariate(0.4)), len(frames) - 1)
        frame = frames[len(frames) - 1 - back]
        if frame.batch.op % world.plan.members != member.slot:
            return
        if frame.condition is not Condition.WHOLE:
            return
        # An unreadable end at a checkpoint leaves a doubt about the next op, which is another
        # member's turn. With two copies in doubt only five can go on without an operator (V-14).
        is_one_too_many = world.plan.members < 5 and frame.batch.op == member.disk.store.applied.op
        if back or random.random() < 0.5 or is_one_too_many:
            member.disk.rot(frame.batch.op)
        else:
            member.disk.rot_end()
        world.counters["fault:rot"] += 1
        world.marks.hit(f"rot:{frame.condition.value}")

    def is_mended(self) -> bool:
        """Whether all that is up can read all that no checkpoint of its own holds."""
        return all(map(_is_whole, self._world.current()))


def _is_whole(member: Member) -> bool:
    if not member.is_up:
        return True
    return (
        member.disk.scrub_from(0)[1] is None and member.state.checkpoints.damaged_store_op is None
    )
