"""Determine how well a backup keeps up with its primary. Does no I/O.

The backup's own status says little. One member cannot leave a view alone (V-1), so an isolated
backup stays in status normal indefinitely. The primary's report is used instead (AD-4, AD-9).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.health.checks import LAG_MS_MAX
from fusee.admin.status.group_view import BEHIND, CUT_OFF, ReplicaRole
from fusee.base.limits import WINDOW_BATCHES_MAX

if TYPE_CHECKING:
    from fusee.admin.status.group_view import ReplicaView
    from fusee.wire.admin_messages import PeerReport

CUT_OFF_MS = 2_000
"""A backup that has answered no heartbeat for this long is shown as cut off."""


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
