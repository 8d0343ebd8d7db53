"""Describe the replicas that are joining a group. Does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.plans.init import may_finish
from fusee.admin.status.group_view import RESERVED, Learner, ReplicaRole, ReplicaView
from fusee.admin.status.replies import Reply
from fusee.wire.admin_messages import ReplicaCondition

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.admin.status.replies import PollResult
    from fusee.wire.admin_messages import StatusReply


def learners_of(
    newest: StatusReply, leader: StatusReply | None, others: Sequence[PollResult]
) -> tuple[Learner, ...]:
    """Return the learners that the primary waits for, and the replicas prepared to join.

    `newest` is the reply of the most advanced member, and `others` are the results of non-members.
    """
    members = {one.incarnation for one in newest.members}
    said = {
        one.report.incarnation: one.report
        for one in others
        if isinstance(one, Reply)
        and is_joining(one.report, newest.group_id)
        and one.report.incarnation not in members
    }
    found: dict[bytes, Learner] = {
        key: Learner(one.slot, one.name, one.address, one.status) for key, one in said.items()
    }
    learners = {one.slot: one for one in leader.learners} if leader is not None else {}
    for row in leader.coming if leader is not None else ():
        learner = learners.get(row.slot)
        lag_ops = learner.lag_ops if learner is not None else None
        found[row.incarnation] = Learner(
            row.slot, row.name, row.address, ReplicaCondition.LEARNER, lag_ops, is_awaited=True
        )
    return tuple(sorted(found.values(), key=lambda one: one.slot))


def as_blank(member: ReplicaView, there: StatusReply, epoch: int) -> ReplicaView:
    """Return a member at whose address a blank replica answers."""
    is_awaited = there.incarnation == member.incarnation and may_finish(member.slot, epoch)
    flags = (RESERVED,) if is_awaited else ()
    return replace(
        member,
        role=ReplicaRole.NONE,
        status=ReplicaCondition.BLANK,
        version=there.version,
        flags=flags,
    )


def is_joining(report: StatusReply, group_id: bytes) -> bool:
    """Whether a replica is reserved for a slot of the group, or is already its learner."""
    return report.group_id == group_id and report.status in (
        ReplicaCondition.BLANK,
        ReplicaCondition.LEARNER,
    )
