"""Outages that leave the logs of one or more members damaged, each in a different place.

Every committed batch survives on some member, so the group must converge and repair every log. An
operator helps only where the oracle finds an uncommitted op about which too many members are in
doubt (V-14).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.log_damage import damage_log
from sim.protocol.excess_damage import WATCHED_NS, ExcessDamage
from sim.protocol.oracle import stop_op

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.log.batch import Batch
    from fusee.testing.world.disk import Disk
    from fusee.vr.tail import LogTail
    from sim.protocol.repairable_disk import RepairableDisk
    from sim.protocol.world import World


class Outage(ExcessDamage):
    """Cuts the power of some members at once, and damages each of their logs."""

    def __init__(self, world: World, seed: int, disks: Sequence[RepairableDisk]) -> None:
        super().__init__(world, seed)
        self._disks = disks

    def _strike(self, blows: int) -> None:
        world, random = self._world, self._random
        if world.is_peace:
            return
        victims = random.sample(world.members, random.randint(1, len(world.members)))
        for member in victims:
            if member.is_up:
                world.cut_power(member)
        damaged = [member for member in victims if self._damage_log(self._disks[member.slot])]
        if len(damaged) == len(world.members):
            world.marks.hit("log-damage:on-all")
        if blows > 1:
            self.start(blows - 1)

    def has_stopped(self, peace_ns: int) -> bool:
        """Be the operator if the group is right to wait for one.

        It may stop for good only where a gap ends in a batch that is lost on every disk: nothing
        can then prove which batches lay before that one.
        """
        world, decided = self._world, self._world.checkers.decided
        if world.now_ns >= peace_ns + WATCHED_NS:
            tails = [one.state.tail for one in world.members if one.is_up]
            op = stop_op(self._disks, decided, {one for tail in tails for one in tail.candidates})
            for member in world.members:
                batch = member.state.undecided if member.is_up else None
                if batch is not None and batch.op == op and batch.op >= len(decided):
                    world.marks.hit("log-damage:undecided")
                    member.give_up(batch)
                elif batch is not None and op is not None and not batch.hash:
                    ops = range(batch.op, op)
                    if ops and any(all(_is_unnamed(tail, k) for k in ops) for tail in tails):
                        return True
        return False

    def _damage_log(self, disk: RepairableDisk) -> bool:
        world, kinds = self._world, list[str | None]()

        def do(platters: Disk) -> None:
            kinds.extend(damage_log(platters, self._random) for _ in range(count))

        count = self._random.choice((1, 1, 2, 3))
        if not disk.damage(do, lambda batch: self._survives(batch, disk)) or not any(kinds):
            return False
        world.counters["fault:log-damage"] += 1
        found = {
            "rebuilt": any(name.startswith("damaged-") for name in disk.platters.names),
            "gap": any(not entry.hash for entry in disk.opened.tail.damaged()),
            "candidate": bool(disk.opened.tail.candidates),
        }
        for mark in (*filter(None, kinds), *(name for name in found if found[name])):
            world.marks.hit(f"log-damage:{mark}")
        return True

    def _survives(self, batch: Batch, victim: RepairableDisk) -> bool:
        """Return whether a batch is in a run store, or whole on another disk, or undecided."""
        decided = self._world.checkers.decided
        return decided[batch.op : batch.op + 1] != [batch.hash] or any(
            disk.store.applied.op >= batch.op
            or (disk is not victim and disk.whole(batch.op) == batch)
            for disk in self._disks
        )


def _is_unnamed(tail: LogTail, op: int) -> bool:
    entry = tail.get(op)
    return entry is not None and not entry.hash
