"""Validate a member table that was received over the network."""

from fusee.base.checksum import HASH_SIZE
from fusee.base.limits import MEMBER_ADDRESS_BYTES_MAX, MEMBER_NAME_BYTES_MAX
from fusee.vr.quorum import GROUP_SIZES
lazy from fusee.log.superblock import Member


def is_table(members: tuple[Member, ...]) -> bool:
    """Return whether the table has a valid size, one member per slot, and no duplicates."""
    return (
        len(members) in GROUP_SIZES
        and [member.slot for member in members] == list(range(len(members)))
        and _differ(members)
    )


def has_room(members: tuple[Member, ...], new: Member) -> bool:
    """Return whether `new` can replace the member in its slot, or be added, without a duplicate."""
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
