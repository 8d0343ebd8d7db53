"""Find the most serious reason why a member makes its group degraded. Does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.status.group_view import (
    BEHIND,
    CUT_OFF,
    RESERVED,
    SET_BACK,
    Reason,
    ReasonCode,
    ReplicaRole,
    ReplicaView,
)
from fusee.vr.clocks import APART_US_MAX
from fusee.wire.admin_messages import ReplicaCondition

if TYPE_CHECKING:
    from fusee.admin.status.replies import Reply


def reason_of(replica: ReplicaView, leader: Reply | None) -> Reason | None:
    """Return what is wrong with a member, or None if it is healthy."""
    name = replica.name
    if replica.status == ReplicaCondition.BLANK:
        what = "has not joined yet" if RESERVED in replica.flags else "has lost its directory"
        return Reason(ReasonCode.REPLICA_BLANK, f"{name} {what}", name)
    if replica.trouble == SET_BACK:
        text = f"{name} was rolled back to an older copy of its directory"
        return Reason(ReasonCode.REPLICA_SET_BACK, text, name)
    if not replica.is_reachable:
        return Reason(ReasonCode.REPLICA_UNREACHABLE, f"{name} unreachable", name)
    if replica.status != ReplicaCondition.NORMAL:
        return Reason(ReasonCode.REPLICA_NOT_NORMAL, f"{name} in status {replica.status}", name)
    if CUT_OFF in replica.flags:
        return Reason(ReasonCode.REPLICA_CUT_OFF, f"{name} cut off from the primary", name)
    if leader is not None and replica.role is ReplicaRole.NONE:
        text = f"{name} in view {replica.view}, which is not the primary's view"
        return Reason(ReasonCode.REPLICA_IN_OTHER_VIEW, text, name)
    if "disputed" in replica.flags:
        return Reason(ReasonCode.STORES_DIFFER, f"{name} reports that the run stores differ", name)
    if "repairing" in replica.flags:
        return Reason(ReasonCode.REPLICA_REPAIRING, f"{name} repairing its log", name)
    if "full" in replica.flags:
        return Reason(ReasonCode.DISK_FULL, f"disk of {name} nearly full", name)
    if "store_stuck" in replica.flags:
        return Reason(ReasonCode.STORE_STUCK, f"run store of {name} stuck", name)
    if BEHIND in replica.flags:
        return Reason(ReasonCode.REPLICA_BEHIND, f"{name} far behind", name)
    if replica.unconnected:
        text = f"{name} not connected to {' and '.join(replica.unconnected)}"
        return Reason(ReasonCode.REPLICA_UNCONNECTED, text, name)
    apart_ms = replica.clock_ms or 0
    if abs(apart_ms) * 1000 > APART_US_MAX:
        way = "ahead" if apart_ms > 0 else "behind"
        text = f"clock of {name} {abs(apart_ms) / 1000:,.0f} s {way}"
        return Reason(ReasonCode.CLOCK_APART, text, name)
    return None
