"""Find the members that answer only at an address that the group has not recorded. Does no I/O.

A different address in a replica's configuration is no problem by itself: it may be another name for
the recorded one. Nor is a recorded address that only this command cannot reach, as behind a tunnel.
"""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from fusee.admin.status.group_view import Reason, ReasonCode
from fusee.admin.status.replies import Reply
from fusee.base.addresses import split_address
lazy from fusee.log.superblock import Member


def with_moved(
    reasons: Sequence[Reason], members: Sequence[Member], by_slot: Mapping[int, Reply]
) -> list[Reason]:
    """Return the reasons, with a move in place of the symptoms that it causes on its replica.

    `by_slot` has each member's reply, from its recorded address if it has answered there.
    """
    moved = {
        one.name: heard.report.configured_address
        for one in members
        if (heard := by_slot.get(one.slot)) is not None and _has_moved(one, heard)
    }
    if not moved:
        return list(reasons)
    # The group may have no quorum without all of them, so the command names them together.
    pairs = " ".join(f"{name}={address}" for name, address in moved.items())
    remedy = (
        "If the old processes are stopped for good, record the new addresses: fusee cluster"
        f" set-address {pairs}"
    )
    of_group = [
        replace(one, remedy=remedy) if one.code is ReasonCode.NO_PRIMARY else one
        for one in reasons
        if one.replica is None
    ]
    moves = [
        Reason(
            ReasonCode.REPLICA_MOVED, f"{name} at the unrecorded address {address}", name, remedy
        )
        for name, address in moved.items()
    ]
    return [*of_group, *moves, *(one for one in reasons if one.replica not in (None, *moved))]


def _has_moved(member: Member, heard: Reply) -> bool:
    configured = heard.report.configured_address
    if not configured or heard.address == member.address:
        return False
    return split_address(configured) != split_address(member.address)
