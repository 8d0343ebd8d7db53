"""A simulated operator who upgrades a group while other faults continue.

The members start on a release that reads level 1. The operator restarts them one by one on the new
release, and sometimes rolls one back. From the start it asks every member to raise the level,
without checking first. Only the primary's own check keeps that from happening too early (K-4).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from fusee.testing.world.seeds import stream
from fusee.vr.announcements import readable_level
from sim.protocol.peer_numbers import number_of

if TYPE_CHECKING:
    from sim.protocol.member import Member
    from sim.protocol.world import World

MS: Final = 1_000_000
WAIT_NS: Final = 12 * MS
"""So long a request stands. Then it is withdrawn, so that members can be changed in between."""
ROLLBACK_SHARE: Final = 0.15


class Upgrade:
    """Restarts members during the faults, and requests the newest level until it is in force."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._random = stream(seed, "upgrade")
        for member in world.members:
            member.readable_level = OLDEST_LEVEL

    def start(self) -> None:
        """Begin."""
        self._world.later(self._restart_ns(), self._restart_one)
        self._world.later(WAIT_NS, self._ask)

    @property
    def is_done(self) -> bool:
        """Whether all members are at the newest level, or one was left on the old release."""
        members = self._world.current()
        return any(one.readable_level < NEWEST_LEVEL for one in members) or all(
            one.disk.table.format_level == NEWEST_LEVEL for one in members
        )

    def _restart_ns(self) -> int:
        """Return a wait that lets most seeds upgrade all members before their faults end."""
        plan = self._world.plan
        return 1 + int(self._random.random() * plan.load_ns * plan.batches / plan.members)

    def _restart_one(self) -> None:
        world = self._world
        if world.is_peace or world.checkers.levels.is_raise_ordered:
            return
        running = [one for one in world.current() if one.is_up]
        older = [one for one in running if one.readable_level < NEWEST_LEVEL]
        newer = [one for one in running if one.readable_level == NEWEST_LEVEL]
        if newer and self._random.random() < ROLLBACK_SHARE:
            world.marks.hit("upgrade:rolled-back")
            self._restart(self._random.choice(newer), OLDEST_LEVEL)
        elif older:
            self._restart(self._random.choice(older), NEWEST_LEVEL)
        world.later(self._restart_ns(), self._restart_one)

    def _restart(self, member: Member, level: int) -> None:
        self._world.note("release", member.slot, level)
        member.readable_level = level
        self._world.restart(member)

    def _ask(self) -> None:
        world = self._world
        for member in world.members:
            if not member.is_up:
                continue
            table = member.state.table
            if table.format_level == NEWEST_LEVEL:
                if not world.is_peace:
                    world.marks.hit("upgrade:raised-in-faults")
            elif member.request_members(table.members, NEWEST_LEVEL):
                self._reconnect(member)
                world.later(WAIT_NS, self._withdraw, member)
        world.later(WAIT_NS + 1 + int(self._random.random() * 2 * WAIT_NS), self._ask)

    def _reconnect(self, primary: Member) -> None:
        """Connect a primary with the running members that it misses, as its transport would."""
        for other in self._world.current():
            slot = number_of(primary, other)
            if slot is None or slot >= primary.state.member_count or not other.is_up:
                continue
            if not readable_level(primary.state, slot):
                primary.connected(slot)

    def _withdraw(self, member: Member) -> None:
        if member.is_up and not member.is_paused:
            member.withdraw_members(member.state.table.members)
