"""Determine which members are connected, and which could form a quorum. Does no I/O.

Backups need each other only after their primary fails. Until then, nothing else would reveal a
network partition between them (AD-9).
"""

from __future__ import annotations

from itertools import combinations
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.status.group_view import ReplicaRole

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from fusee.admin.status.group_view import ReplicaView
    from fusee.admin.status.replies import Reply


def with_connectivity(
    replicas: Sequence[ReplicaView], by_slot: Mapping[int, Reply]
) -> tuple[ReplicaView, ...]:
    """Return the members, with each backup's `unconnected` field filled in."""
    names = {one.slot: one.name for one in replicas if one.is_active}

    def missed_by(slot: int) -> tuple[str, ...]:
        peers = [peer for peer in by_slot[slot].report.peers if peer.slot in names]
        return tuple(names[peer.slot] for peer in peers if not peer.is_connected)

    return tuple(
        replace(one, unconnected=missed_by(one.slot)) if one.role is ReplicaRole.BACKUP else one
        for one in replicas
    )


def largest_connected_set(replicas: Sequence[ReplicaView]) -> list[ReplicaView]:
    """Return the largest set of replicas that one of them can reach, with that one first."""
    led = [
        [one, *(other for other in replicas if other is not one and _are_linked(one, other))]
        for one in replicas
    ]
    return max(led, key=len) if led else []


def _are_linked(one: ReplicaView, other: ReplicaView) -> bool:
    return one.name not in other.unconnected and other.name not in one.unconnected


def spare_of(replicas: Sequence[ReplicaView], quorum: int) -> int:
    """Return how many members the group can lose, whichever they are."""
    there = [one for one in replicas if one.counts_after_loss]
    return sum(
        all(len(largest_connected_set(left)) >= quorum for left in combinations(there, count))
        for count in range(quorum, len(there))
    )
