"""A simulated operator who changes the group's members while other faults continue.

    lost     a member's disk is gone, and a blank one takes its slot
    moved    a healthy member is replaced, and keeps running
    grown    one member becomes three, or three become five
    shrunk   five members become three. The other two keep running, unless one has lost its disk

The next change starts only when the members hold the log of the previous one, because the group
guarantees to survive one lost disk, not two at once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from fusee.vr.reconfig.members import after_removing
from sim.protocol.disk import MemberDisk
from sim.protocol.peer_numbers import row_of

if TYPE_CHECKING:
    from fusee.log.superblock import Member as Row
    from fusee.vr.reconfig.members import MemberTable
    from sim.protocol.member import Member
    from sim.protocol.world import World

MS: Final = 1_000_000
KINDS: Final = {3: ("lost", "moved", "grown"), 5: ("lost", "moved", "shrunk", "shrunk")}
"""The changes that are drawn, by the size of the group."""
LOST_SHARE: Final = 0.3
"""How often a member that is to be removed has lost its disk."""
AGAIN_NS: Final = 15 * MS
CHANGES_MAX: Final = 3


class Operator:
    """Repeats its request to the current primary until the membership has changed."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._random = stream(seed, "operator")
        self._wanted: tuple[Row, ...] = ()
        self._changes = 0

    def start(self) -> None:
        """Begin after a while."""
        self._world.later(1 + int(self._random.random() * 400 * MS), self._tick)

    @property
    def is_done(self) -> bool:
        """Whether the group has the members that were wanted last."""
        return self._wanted in ((), self.table.members)

    @property
    def table(self) -> MemberTable:
        """The newest table that anybody has on its disk."""
        return max((one.disk.table for one in self._world.members), key=lambda table: table.epoch)

    def current(self) -> list[Member]:
        """Return the members of the newest table."""
        there = {member.incarnation for member in self.table.members}
        return [one for one in self._world.members if one.disk.incarnation in there]

    def _tick(self) -> None:
        if not self.is_done:
            self._ask()
        elif self._changes < CHANGES_MAX and not self._world.is_peace and self._is_whole():
            self._change()
        self._world.later(AGAIN_NS, self._tick)

    def _is_whole(self) -> bool:
        view = max(one.disk.table.view for one in self.current())
        return all(
            one.disk.table.epoch == self.table.epoch
            and (one.disk.log_view >= view or self.table.epoch == 1)
            for one in self.current()
        )

    def _change(self) -> None:
        world, random, members = self._world, self._random, self.table.members
        self._changes += 1
        count = len(members)
        kind = "grown" if count == 1 else random.choice(KINDS[count])
        world.marks.hit(f"members:{kind}")
        world.note("change", kind)
        if kind == "shrunk":
            self._shrink()
            return
        slots = [count, count + 1] if kind == "grown" else [random.randrange(count)]
        if kind == "lost":
            self._lose(members[slots[0]])
        rows = list(members)
        for slot in slots:
            rows[slot : slot + 1] = [self._add(slot)]
        self._wanted = tuple(rows)

    def _shrink(self) -> None:
        members = self.table.members
        removed = self._random.sample(members, 2)
        self._wanted = after_removing(members, [row.incarnation for row in removed])
        if self._wanted != members[:3]:
            self._world.marks.hit("members:renumbered")
        if self._random.random() < LOST_SHARE:
            self._lose(removed[0])

    def _lose(self, row: Row) -> None:
        world = self._world
        world.lose(next(one for one in world.members if one.disk.incarnation == row.incarnation))

    def _add(self, slot: int) -> Row:
        """Let a blank directory wait for a slot, and return its row."""
        world, directory = self._world, len(self._world.members)
        row = row_of(slot, directory)
        disk = MemberDisk(incarnation=row.incarnation, table=self.table, home=slot)
        member = type(world.members[0])(world, directory, disk)
        world.members.append(member)
        member.start()
        return row

    def _ask(self) -> None:
        for member in self._world.members:
            member.request_members(self._wanted)
