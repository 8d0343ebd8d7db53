"""Find the replicas that replicate, but could not take over with nothing lost. Does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.status.group_view import BLOCKED, Reason, ReasonCode, ReplicaRole

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from fusee.admin.status.group_view import ReplicaView


def takeover_problems(replicas: Sequence[ReplicaView]) -> Iterator[Reason]:
    """Yield these problems. `with_engine_status` reports a primary that is blocked."""
    for one in replicas:
        if BLOCKED in one.flags and one.role is not ReplicaRole.PRIMARY:
            yield Reason(ReasonCode.REPLICA_BLOCKED, f"event loop of {one.name} blocked", one.name)
