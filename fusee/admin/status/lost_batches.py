"""Recognise a group that waits for a committed batch which no replica can read. Does no I/O.

Log selection keeps a committed batch even if every copy is damaged, so no replica reports it as
undecided. But a member that lacks it cannot join a view, and without that member there may be no
quorum. Only the replies of all members together show this (AD-24).
"""

from collections.abc import Sequence

from msgspec.structs import replace

from fusee.admin.status.group_view import Reason, ReasonCode
lazy from fusee.wire.admin_messages import StatusReply

_REMEDY = (
    "Bring back the missing replicas on their original directories, and nothing is lost. If those"
    " are permanently lost, stop the other replicas, and restore the group's backup or recover the"
    " log before that batch: fusee cluster recover --help"
)
_BRING_BACK = (
    "It may have the batch. Start {name} on its original directory, and then: fusee cluster status"
)
_CONSEQUENCES = ReasonCode.NO_PRIMARY, ReasonCode.REPLICA_REPAIRING
_MISSING = ReasonCode.REPLICA_UNREACHABLE, ReasonCode.REPLICA_BLANK


def lost_committed_op(reports: Sequence[StatusReply], quorum: int) -> int | None:
    """Return the first committed op that no member can supply, and that a quorum would need."""
    if len(reports) < quorum:
        return None
    commit_op = max(one.commit_op for one in reports)
    for op in sorted({op for one in reports for op in one.damaged_ops if op <= commit_op}):
        holders = [one for one in reports if op in one.damaged_ops or _may_hold(one, op)]
        if len(holders) < quorum and all(op in one.damaged_ops for one in holders):
            return op
    return None


def _may_hold(report: StatusReply, op: int) -> bool:
    """Whether a member's log may have a committed op.

    Above its commit position it may have another batch there, from an older view. That is certain
    enough once it has failed to join a view of every member.
    """
    has_tried_all = report.views_failed >= len(report.members)
    return op <= (report.commit_op if has_tried_all else report.head_op)


def with_lost_batch(reasons: Sequence[Reason], op: int, waiting: Sequence[str]) -> list[Reason]:
    """Put the lost batch first, and remove the advice to wait or to replace, which cannot work.

    `waiting` names the members that are trying to join a view.
    """
    text = f"no replica can read op {op:,}, which is committed"
    rest = [
        replace(one, remedy=_BRING_BACK.format(name=one.replica)) if one.code in _MISSING else one
        for one in reasons
        if one.code not in _CONSEQUENCES
        and not (one.code is ReasonCode.REPLICA_NOT_NORMAL and one.replica in waiting)
    ]
    return [Reason(ReasonCode.UNDECIDED, text, remedy=_REMEDY), *rest]
