"""What the members that answer know about those that do not. Does no I/O.

A command may be slow, or behind a firewall, while the replicas reach each other well. Their reports
tell a dead member from one that only this command misses (AD-26).
"""

from collections.abc import Sequence

from fusee.vr.quorum import quorum_size
from fusee.wire.admin_messages import PeerReport, ReplicaCondition, StatusReply

CUT_OFF_MS = 2_000
"""A backup that has answered no heartbeat for this long is shown as cut off."""


def is_silent(heard_ms: float | None) -> bool:
    """Whether no message at all has come from a peer for so long that it is cut off."""
    return heard_ms is None or heard_ms > CUT_OFF_MS


def is_normal_in(report: StatusReply, view: int) -> bool:
    """Whether a member works in a view, as its primary or as a backup."""
    return (
        report.status == ReplicaCondition.NORMAL and report.view == view and not report.is_abdicated
    )


def followers_of(report: StatusReply) -> set[int]:
    """Return the slots that have just answered this replica's heartbeats, if it is the primary."""
    if not (report.is_leading and is_normal_in(report, report.view)):
        return set()
    fresh_ms = min(report.quorum_ms or CUT_OFF_MS, CUT_OFF_MS)
    return {
        peer.slot
        for peer in report.peers
        if _is_heard(peer) and peer.echo_ms is not None and peer.echo_ms <= fresh_ms
    }


def hears_primary(report: StatusReply) -> bool:
    """Whether a member is a backup that has just heard from its primary."""
    slot = report.view % len(report.members)
    return is_normal_in(report, report.view) and any(
        peer.slot == slot and _is_heard(peer) and (peer.heard_ms or 0) <= (report.silence_ms or 0)
        for peer in report.peers
    )


def awaited_addresses(reports: Sequence[StatusReply], *, needs_backups: bool) -> set[str] | None:
    """Return the addresses of the members that are alive, and have not answered.

    Return None if the replies so far cannot speak for one group, so that any address may matter.
    """
    founded = [one for one in reports if one.members]
    if len({one.group_id for one in founded}) != 1:
        return None
    newest = max(founded, key=lambda one: one.epoch)
    slots = {row.incarnation: row.slot for row in newest.members}
    members = [one for one in founded if one.incarnation in slots and one.epoch == newest.epoch]
    answered = {slots[one.incarnation] for one in members}
    if len(answered.union(*map(followers_of, members))) < quorum_size(len(slots)):
        return None
    if not needs_backups and any(one.is_leading for one in members):
        return set()
    alive = {peer.slot for one in members for peer in one.peers if _is_heard(peer)}
    return {row.address for row in newest.members if row.slot in alive - answered}


def _is_heard(peer: PeerReport) -> bool:
    return peer.is_connected and not is_silent(peer.heard_ms)
