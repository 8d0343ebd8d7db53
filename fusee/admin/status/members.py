"""Assess each member of a group: its lag, its connections and what is wrong with it. Does no I/O.

A backup's own status says little about its lag. One member cannot leave a view alone (V-1), so an
isolated backup stays in status normal indefinitely. The primary's report is used instead (AD-4,
AD-9).

Backups need each other only after their primary fails. Until then, only the check of their
connections reveals a network partition between them (AD-9).
"""

from collections.abc import Mapping, Sequence
from itertools import combinations

from msgspec.structs import replace

from fusee.admin.health.checks import LAG_MS_MAX
from fusee.admin.plans.init import may_finish
from fusee.admin.status.certificates import stopped_replica_problem
from fusee.admin.status.group_view import (
    BEHIND,
    CUT_OFF,
    RESERVED,
    SET_BACK,
    Learner,
    Reason,
    ReasonCode,
    ReplicaRole,
    ReplicaView,
)
from fusee.admin.status.peer_reports import CUT_OFF_MS, is_silent
from fusee.admin.status.replies import PollResult, Reply
from fusee.base.limits import WINDOW_BATCHES_MAX
from fusee.vr.clocks import APART_US_MAX
from fusee.wire.admin_messages import PeerReport, ReplicaCondition, StatusReply

# ---------------------------------------------------------------- lag of backups

_FOLLOWING = ReplicaCondition.NORMAL, ReplicaCondition.VIEW_CHANGE, ReplicaCondition.SYNCING
"""A member in one of these conditions follows a primary as soon as it can."""


def as_backup(replica: ReplicaView, peer: PeerReport, head_op: int) -> ReplicaView:
    """Add the primary's report `peer` to a backup. `head_op` is the end of the primary's log."""
    lag_ops = _lag_ops(peer, head_op, replica.durable_op or 0)
    # A backup that holds every batch has no lag.
    lag_bytes, lag_ms = (peer.lag_bytes, peer.lag_ms) if lag_ops else (0, 0)
    found = replace(
        replica, clock_ms=peer.clock_ms, lag_ops=lag_ops, lag_bytes=lag_bytes, lag_ms=lag_ms
    )
    if peer.echo_ms is not None and is_cut_off(peer.echo_ms):
        text = (
            f"the primary has had no answer from it for {peer.echo_ms // 1000:,} s: check the"
            " network between them, and the logs of both"
        )
        return replace(found, flags=(*found.flags, CUT_OFF), text=text)
    flags = (*found.flags, BEHIND) if is_behind(lag_ops, lag_ms) else found.flags
    return replace(found, role=ReplicaRole.BACKUP, flags=flags)


def as_outsider(replica: ReplicaView, peer: PeerReport, primary: PeerReport) -> ReplicaView:
    """Flag a member outside the primary's view as cut off, if it cannot join for lack of a link.

    `peer` is the primary's report of the member, and `primary` the member's report of the primary.
    """
    is_late = peer.echo_ms is not None and is_cut_off(peer.echo_ms)
    if not is_late or replica.status not in _FOLLOWING:
        return replica
    if is_silent(primary.heard_ms):
        text = "it receives nothing from the primary"
    elif is_silent(peer.heard_ms) and replica.status != ReplicaCondition.SYNCING:
        text = "the primary receives nothing from it"  # One that syncs may be busy with its disk.
    else:
        return replica
    text += ": check the network between them, and the logs of both"
    return replace(replica, flags=(*replica.flags, CUT_OFF), text=text)


def is_cut_off(echo_ms: float) -> bool:
    """Whether the newest heartbeat that a backup has answered is so old that it is cut off."""
    return echo_ms > CUT_OFF_MS


def is_behind(lag_ops: int, lag_ms: float | None) -> bool:
    """Whether commits would wait for this backup.

    `lag_ms` is None if the oldest missing batch has left the primary's memory.
    """
    return lag_ops > WINDOW_BATCHES_MAX if lag_ms is None else lag_ms > LAG_MS_MAX


def _lag_ops(peer: PeerReport, head_op: int, durable_op: int) -> int:
    """Use the primary's figure, or the backup's until it has acknowledged in this view."""
    if peer.lag_ops is not None:
        return peer.lag_ops
    return max(0, head_op - (durable_op if peer.durable_op is None else peer.durable_op))


# ---------------------------------------------------------------- connections between members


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


# ---------------------------------------------------------------- joining replicas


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


# ---------------------------------------------------------------- why a member degrades its group

_MOVE = (
    "To use another disk, stop the replica, move its directory, and start it there. Then: fusee"
    " cluster check"
)
"""`fusee cluster replace` refuses the only replica of a group."""
_ONLY_REPLICA_FULL_REMEDY = (
    "Starts are refused. Free space on the disk or enlarge it, but delete no file of the data"
    f" directory. It may also be out of inodes. {_MOVE}"
)
_ONLY_REPLICA_STUCK_REMEDY = f"Check the disk. {_MOVE}"
_UNREACHED_REMEDY = (
    "The group commits. Check the network and the name look-ups from this host to the replicas, or"
    " wait longer: fusee cluster status --timeout 30"
)


def is_clock_apart(ahead_ms: float | None) -> bool:
    """Whether a wall clock is too far from the median of its group. None means not known."""
    return abs(ahead_ms or 0) * 1000 > APART_US_MAX


def reason_of(replica: ReplicaView, leader: Reply | None) -> Reason | None:
    """Return what is wrong with a member, or None if it is healthy."""
    name = replica.name
    is_alone = leader is not None and len(leader.report.members) == 1
    if replica.status == ReplicaCondition.BLANK:
        what = "has not joined yet" if RESERVED in replica.flags else "has lost its directory"
        return Reason(ReasonCode.REPLICA_BLANK, f"{name} {what}", name)
    if replica.trouble == SET_BACK:
        text = f"{name} was rolled back to an older copy of its directory"
        return Reason(ReasonCode.REPLICA_SET_BACK, text, name)
    if replica.has_expired_certificate:
        return Reason(ReasonCode.CERTIFICATE_EXPIRED, f"certificate of {name} out of date", name)
    if replica.certificate_expired_at_s is not None:
        return stopped_replica_problem(name, replica.certificate_expired_at_s)
    if replica.is_seen_by_peers:
        text = f"{name} works with its peers, but does not answer here"
        return Reason(ReasonCode.REPLICA_UNREACHABLE, text, name, _UNREACHED_REMEDY)
    if not replica.is_reachable:
        return Reason(ReasonCode.REPLICA_UNREACHABLE, f"{name} unreachable", name)
    if "disk_hung" in replica.flags:  # This also keeps it from joining a view.
        return Reason(ReasonCode.DISK_HUNG, f"disk of {name} hangs", name)
    if CUT_OFF in replica.flags:
        return Reason(ReasonCode.REPLICA_CUT_OFF, f"{name} cut off from the primary", name)
    if replica.status != ReplicaCondition.NORMAL:
        return Reason(ReasonCode.REPLICA_NOT_NORMAL, f"{name} in status {replica.status}", name)
    if leader is not None and replica.role is ReplicaRole.NONE:
        text = f"{name} in view {replica.view}, which is not the primary's view"
        return Reason(ReasonCode.REPLICA_IN_OTHER_VIEW, text, name)
    if "disputed" in replica.flags:
        return Reason(ReasonCode.STORES_DIFFER, f"{name} reports that the run stores differ", name)
    if replica.log_fault:
        return Reason(ReasonCode.LOG_DAMAGED, f"log of {name} damaged ({replica.log_fault})", name)
    if "repairing" in replica.flags:
        return Reason(ReasonCode.REPLICA_REPAIRING, f"{name} repairing its log", name)
    if "full" in replica.flags:
        remedy = _ONLY_REPLICA_FULL_REMEDY if is_alone else ""
        return Reason(ReasonCode.DISK_FULL, f"disk of {name} nearly full", name, remedy=remedy)
    if "store_stuck" in replica.flags:
        remedy = _ONLY_REPLICA_STUCK_REMEDY if is_alone else ""
        return Reason(ReasonCode.STORE_STUCK, f"run store of {name} stuck", name, remedy=remedy)
    if BEHIND in replica.flags:
        return Reason(ReasonCode.REPLICA_BEHIND, f"{name} far behind", name)
    if replica.unconnected:
        text = f"{name} not connected to {' and '.join(replica.unconnected)}"
        return Reason(ReasonCode.REPLICA_UNCONNECTED, text, name)
    apart_ms = replica.clock_ms or 0
    if is_clock_apart(apart_ms):
        way = "ahead" if apart_ms > 0 else "behind"
        text = f"clock of {name} {abs(apart_ms) / 1000:,.0f} s {way}"
        return Reason(ReasonCode.CLOCK_APART, text, name)
    return None
