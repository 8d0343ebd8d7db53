"""More damage than a group guarantees to survive: one batch, on a quorum of disks or on all.

Every safety invariant must still hold. The oracle decides whether the group must converge. It may
stop, but must not continue without a committed batch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from sim.protocol.oracle import stop_op

if TYPE_CHECKING:
    from sim.protocol.disk import MemberDisk
    from sim.protocol.world import World

MS: Final = 1_000_000
EVERY_NS: Final = 100 * MS
BLOWS_MAX: Final = 3
WATCHED_NS: Final = 1_000 * MS
"""So long a group that may stop is watched without faults: three views fail in that time."""


class ExcessDamage:
    """Cuts the power of several members at once, and damages the same op in each log."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._random = stream(seed, "beyond")

    def start(self, blows: int = BLOWS_MAX) -> None:
        """Strike after a while."""
        self._world.later(1 + int(self._random.expovariate(1 / EVERY_NS)), self._strike, blows)

    def _strike(self, blows: int) -> None:
        world, random = self._world, self._random
        if world.is_peace:
            return
        count = len(world.members)
        victims = random.sample(world.members, random.randint(count // 2 + 1, count))
        for member in victims:
            if member.is_up:
                world.cut_power(member)
        head_op = max(len(member.disk.frames) for member in victims)
        op = head_op - int(random.expovariate(1))
        for member in victims:
            if member.disk.whole(op) is not None:
                self._damage(member.disk, op)
        if blows > 1:
            self.start(blows - 1)

    def _damage(self, disk: MemberDisk, op: int) -> None:
        # The modelled disk has room for one doubt.
        count = len(disk.frames) - op + 1
        is_end = count == 1 or op > max(disk.store.applied.op, disk.checkpoint.op)
        if is_end and disk.unknown is None and self._random.random() < 0.5:
            disk.rot_end(count)
            if count > 1:
                self._world.marks.hit("beyond:long-end")
        else:
            disk.rot(op)
        self._world.counters["fault:beyond"] += 1
        self._world.marks.hit("beyond:damaged")

    def has_stopped(self, peace_ns: int) -> bool:
        """Whether the group has had its time since the faults ended, and is right to wait."""
        world = self._world
        if world.now_ns < peace_ns + WATCHED_NS:
            return False
        decided = world.checkers.decided
        op = stop_op([member.disk for member in world.members], decided)
        if op is not None:
            world.marks.hit("beyond:lost" if op < len(decided) else "beyond:undecided")
        return op is not None
