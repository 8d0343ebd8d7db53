"""Restore a stopped member's disk from an earlier snapshot.

This can be detected only if every other disk remembers more of the member than the snapshot holds
(docs/run/cluster.md), so it is tried only then. It must then be detected, whatever other faults
occur.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from sim.protocol.disk import Frame, MemberDisk
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from sim.protocol.member import Member
    from sim.protocol.world import World

MS: Final = 1_000_000


class SnapshotRestore:
    """Keeps a snapshot of one disk, and restores it once."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        random = stream(seed, "restored")
        self._slot = random.randrange(world.plan.members)
        self._taken_ns = int(random.random() * 600 * MS)
        self._copy: MemberDisk | None = None
        self._is_back = False

    def start(self) -> None:
        """Take the copy after a while."""
        self._world.later(1 + self._taken_ns, self._take)

    def _take(self) -> None:
        self._copy = copy_of(self._world.members[self._slot].disk)

    def before_start(self, member: Member) -> None:
        """A member is about to start: perhaps on its old copy."""
        copy = self._copy
        if copy is None or self._is_back or member.slot != self._slot or member.disk.is_barred:
            return
        others = [one for one in self._world.members if one is not member]
        if all(_knows_more(other.disk, copy) for other in others):
            self._is_back = True
            member.disk = copy
            self._world.checkers.begins_anew(member.slot)
            self._world.counters["fault:set-back"] += 1
            self._world.note("set back", member.slot, len(copy.frames))

    def check(self) -> None:
        """At the end: who was set back speaks no more."""
        if self._is_back:
            if not self._world.members[self._slot].disk.is_barred:
                raise Violation(f"member {self._slot} was set back, and is believed (L-5)")
            self._world.marks.hit("set-back:noticed")


def copy_of(disk: MemberDisk) -> MemberDisk:
    """Return what a snapshot of a disk holds."""
    base, staged = disk.staged
    frames = [Frame(frame.batch, frame.condition) for frame in disk.frames]
    return replace(disk, frames=frames, staged=(base, [*staged]), store=deepcopy(disk.store))


def _knows_more(disk: MemberDisk, copy: MemberDisk) -> bool:
    """Whether a disk remembers more of a member than the copy would say of itself."""
    booted = copy_of(copy)
    booted.boot()
    said = next((row for row in disk.remembered if row.incarnation == copy.incarnation), None)
    return (
        said is not None
        and booted.unknown is None
        and (
            said.boot > copy.boots
            or said.view > booted.view + 1  # As far as it may go on its own.
            or (said.log_view, said.op) > (booted.log_view, len(booted.frames))
        )
    )
