"""The table of an epoch: who its members are, and the batch that names them.

An epoch ends with one batch of its log, which holds the complete next table (M-1). Members are
known by their incarnation: who takes over a slot is somebody else (M-10). Who is in no slot, a
learner or a replica that was removed, is a *guest* and has a number behind all slots: what it
says cannot be mistaken for a member's word (M-8).

The table also holds the group's format level (K-4). Raising the level begins an epoch with the same
members, so the level is decided, stored and told to absent members exactly as the members are.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.ids import BatchHash, OpNumber
from fusee.base.limits import MEMBERS_MAX
from fusee.log.batch import BatchKind, sections
from fusee.log.superblock import BatchId, Member, Role

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.log.batch import Batch
    from fusee.log.superblock import Superblock

FIRST_EPOCH = 1
"""The epoch that a group is founded in."""
GUESTS_FROM = MEMBERS_MAX
"""Slots of members are below; the guest for slot s has number `GUESTS_FROM + s`."""
TABLE_SHARD = 0
"""The section with the members, in a batch that ends an epoch."""
LEVEL_SHARD = 1
"""The section with the format level. It is left out at level 1: the first release stops at it."""


class Table(msgspec.Struct, frozen=True):
    """The members of an epoch, by slot."""

    epoch: int = 0
    """0 is of a replica that never heard of another table than its first."""
    members: tuple[Member, ...] = ()
    start: BatchId = BatchId()
    """The batch that ended the epoch before: everything up to it is decided."""
    view: int = 0
    """With which view this replica entered the epoch. Its log is one of the epoch only if it is
    of this or a later view: views of two epochs do not compare."""
    format_level: int = INITIAL_LEVEL

    def place_of(self, incarnation: bytes, slot: int) -> int:
        """Return the slot of a directory that is to be in `slot`, or its number as a guest."""
        for member in self.members:
            if member.incarnation == incarnation:
                return member.slot
        return GUESTS_FROM + slot % GUESTS_FROM

    def without(self, other: Table) -> tuple[Member, ...]:
        """Return, as guests, the members that another table does not have."""
        there = {member.incarnation for member in other.members}
        return tuple(
            msgspec.structs.replace(member, slot=GUESTS_FROM + member.slot)
            for member in self.members
            if member.incarnation not in there
        )


def is_replaced(superblock: Superblock) -> bool:
    """Whether a directory was a member of its group, and knows another one in its slot."""
    was_member = superblock.is_of_group and superblock.role is not Role.LEARNER
    return was_member and superblock.own not in superblock.members


def guests_of(superblock: Superblock) -> tuple[Member, ...]:
    """Return the guests of a replica that opens: the replaced, until its epoch has begun (M-6)."""
    if superblock.log_view >= superblock.epoch_view or superblock.own in superblock.outside:
        return ()
    return Table(members=superblock.outside).without(Table(members=superblock.members))


def sections_of(members: Sequence[Member], format_level: int) -> list[tuple[int, bytes]]:
    """Return the sections of the batch that names the next members and their format level."""
    found = [(TABLE_SHARD, msgspec.msgpack.encode(members))]
    if format_level > INITIAL_LEVEL:
        found.append((LEVEL_SHARD, msgspec.msgpack.encode(format_level)))
    return found


_decode = msgspec.msgpack.Decoder(tuple[Member, ...]).decode


def table_after(batch: Batch) -> Table:
    """Return the table that a batch brings when it is decided."""
    assert batch.kind == BatchKind.EPOCH
    found = dict(sections(batch))
    level = INITIAL_LEVEL
    if LEVEL_SHARD in found:
        level = msgspec.msgpack.decode(found[LEVEL_SHARD], type=int)
    identity = BatchId(OpNumber(batch.op), BatchHash(batch.hash))
    return Table(batch.epoch + 1, _decode(found[TABLE_SHARD]), identity, format_level=level)
