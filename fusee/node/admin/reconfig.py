"""An operator has a group take in learners: in the place of a member, or besides the others.

    Replace, Grow ──> a wish ──the learners are near──> the group decides ──> Replaced
                         └─ in time they were not ──> nobody wishes any more (M-12)

RaiseLevel takes the same way, with the same members and no learners (K-4).
The same question again has the same answer (M-11).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.vr.announcements import readable_level, slots_unready_for
from fusee.wire.admin_messages import Grow, Replaced, RequestRefusal, RequestRefusalReason
from fusee.wire.member_table import is_table

if TYPE_CHECKING:
    from fusee.log.superblock import Member
    from fusee.node.group_node import GroupNode
    from fusee.vr.reconfig.members import MemberTable
    from fusee.wire.admin_messages import RaiseLevel, Replace
    from fusee.wire.hello import LocalIdentity

GROWTH = 2
"""So many join at once: one becomes three, and three become five."""
SILENT_MS = 1_000
"""Whoever says nothing for so long is what the group waits for, however near it was."""


class ReconfigRequests:
    """Carries out what one replica is asked. Lives on the node's thread."""

    def __init__(self, me: LocalIdentity, node: GroupNode) -> None:
        self._me = me
        self._node = node

    async def carry_out(self, asked: Replace | Grow) -> Replaced | RequestRefusal:
        """Have the members that are asked for; answer once that is decided, or will not be."""
        name, table = self._name, self._node.replica.state.table
        new = asked.members if isinstance(asked, Grow) else (asked.member,)
        if asked.group_id != self._me.group_id:
            return RequestRefusal(RequestRefusalReason.OTHER_GROUP, f"{name} is not of this group")
        if new and set(new) <= set(table.members):
            return Replaced(table.epoch)
        if asked.epoch != table.epoch:
            text = f"{name} is in epoch {table.epoch} by now, not in {asked.epoch}: look again"
            return RequestRefusal(RequestRefusalReason.OTHER_EPOCH, text)
        members = _members_after(table, asked)
        if not is_table(members):
            names = " and ".join(one.name for one in new) or "nobody"
            return RequestRefusal(
                RequestRefusalReason.BAD_TABLE,
                f"{names}: this does not fit into the table of members",
            )
        if not self._node.watched.is_leading:
            return RequestRefusal(RequestRefusalReason.NOT_LEADING, f"{name} does not lead")
        wish = self._node.replica.state.wish
        if wish is not None and wish.members != members:
            return RequestRefusal(
                RequestRefusalReason.CHANGING, "other members are on their way: wait for them"
            )
        return await self._wait_for(members, asked.epoch, asked.within_ms / 1000)

    async def raise_level(self, asked: RaiseLevel) -> Replaced | RequestRefusal:
        """Commit a format level; answer once that is decided, or will not be."""
        name, state, level = self._name, self._node.replica.state, asked.format_level
        table = state.table
        if asked.group_id != self._me.group_id:
            return RequestRefusal(RequestRefusalReason.OTHER_GROUP, f"{name} is not of this group")
        if table.format_level >= level:
            return Replaced(table.epoch)
        if asked.epoch != table.epoch:
            text = f"{name} is in epoch {table.epoch} by now, not in {asked.epoch}: look again"
            return RequestRefusal(RequestRefusalReason.OTHER_EPOCH, text)
        if not self._node.watched.is_leading:
            return RequestRefusal(RequestRefusalReason.NOT_LEADING, f"{name} does not lead")
        if state.wish is not None and state.wish.members != table.members:
            return RequestRefusal(
                RequestRefusalReason.CHANGING, "other members are on their way: wait for them"
            )
        unready = [
            f"{table.members[slot].name} reads only format level {found}"
            if (found := readable_level(state, slot))
            else f"{table.members[slot].name} is not connected to the primary"
            for slot in slots_unready_for(state, level)
        ]
        if unready:
            return RequestRefusal(RequestRefusalReason.LEVEL_NOT_READ, "; ".join(unready))
        return await self._wait_for(table.members, asked.epoch, asked.within_ms / 1000, level)

    async def _wait_for(
        self, members: tuple[Member, ...], epoch: int, within_s: float, level: int = 0
    ) -> Replaced | RequestRefusal:
        done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()

        def tell(is_done: bool) -> None:
            if not done.done():  # The operator may have left.
                done.set_result(is_done)

        self._node.change(members, tell, level)
        try:
            async with asyncio.timeout(within_s):
                is_done = await done
        except TimeoutError:
            return RequestRefusal(RequestRefusalReason.NOT_NEAR, self._missing())
        finally:
            self._node.withdraw(members)
        if is_done:
            return Replaced(epoch + 1)
        return RequestRefusal(
            RequestRefusalReason.NOT_LEADING,
            f"{self._name} leads no more, or nobody waits: look again",
        )

    def _missing(self) -> str:
        """Say whom the group still waits for."""
        names = {one.slot: f"{one.name} at {one.address}" for one in self._node.watched.coming}
        told = [
            f"{names[one.slot]} does not answer"
            if one.heard_ms is None or one.heard_ms > SILENT_MS
            else f"{names[one.slot]} misses {one.lag:,} batches"
            for one in self._node.watched.learners
        ]
        return "; ".join(told) or "the group is deciding it"

    @property
    def _name(self) -> str:
        return self._me.own.name if self._me.own is not None else f"slot {self._me.slot}"


def _members_after(table: MemberTable, asked: Replace | Grow) -> tuple[Member, ...]:
    """Return the table that is asked for; an empty one for what nobody may ask for."""
    if isinstance(asked, Grow):
        return (*table.members, *asked.members) if len(asked.members) == GROWTH else ()
    new = asked.member
    there = [new if one.slot == new.slot else one for one in table.members]
    return tuple(there) if new in there else ()
