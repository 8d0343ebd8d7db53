"""Whether what somebody sends as a table of members can be one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.checksum import HASH_SIZE
from fusee.base.limits import MEMBER_ADDRESS_BYTES_MAX, MEMBER_NAME_BYTES_MAX
from fusee.vr.quorum import GROUP_SIZES

if TYPE_CHECKING:
    from fusee.log.superblock import Member


def is_table(members: tuple[Member, ...]) -> bool:
    """Whether this can be a table of members: one for each slot, and no two alike."""
    return (
        len(members) in GROUP_SIZES
        and [member.slot for member in members] == list(range(len(members)))
        and _differ(members)
    )


def has_room(members: tuple[Member, ...], new: Member) -> bool:
    """Whether a table may have this row in its slot, or behind the others."""
    others = [member for member in members if member.slot != new.slot]
    return is_table(members) and _differ((*others, new))


def _differ(members: tuple[Member, ...]) -> bool:
    names, addresses, incarnations = (
        {member.name for member in members},
        {member.address for member in members},
        {member.incarnation for member in members},
    )
    return (
        len(names) == len(addresses) == len(incarnations) == len(members)
        and all(0 < len(name.encode()) <= MEMBER_NAME_BYTES_MAX for name in names)
        and all(0 < len(address.encode()) <= MEMBER_ADDRESS_BYTES_MAX for address in addresses)
        and all(len(incarnation) == HASH_SIZE for incarnation in incarnations)
    )
