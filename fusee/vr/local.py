"""The steps of the protocol that need no peer: all that a group of one runs.

A group of one cannot lose committed batches to a peer. It still leads only a later view after a
restart (R-1), and saves that view before it enters status normal, so its log never holds a batch of
an unsaved view (G-4). It then builds batches as the primary of any group does, and its own disk is
the quorum.

A standalone engine imports this module and none of the sub-protocols.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import OpNumber, View
from fusee.log.batch import DATA, build_batch
from fusee.vr.quorum import quorum_op
from fusee.vr.state import ReplicaStatus

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.log.batch import Batch
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def on_recovered(state: ReplicaState, ready: Ready) -> None:
    """Move a standalone replica to the next view, after its log has been read to a certain end."""
    assert state.status is ReplicaStatus.RECOVERING
    assert state.member_count == 1, "a larger group changes views by quorum"
    state.view = View(state.view + 1)
    state.log_view = state.view
    ready.persist_view = True


def on_view_persisted(state: ReplicaState) -> None:
    """Enter status normal, now that the new view is in the superblock."""
    assert state.status is ReplicaStatus.RECOVERING
    assert state.log_view == state.view
    state.status = ReplicaStatus.NORMAL
    state.check()


def on_groups(
    state: ReplicaState,
    op: OpNumber,
    sections: Sequence[tuple[int, bytes]],
    now_us: int,
    kind: int = DATA,
) -> Batch:
    """Build the next batch and make it the head. The caller must check the window first.

    The driver sends the batch to the peers before it submits the local write (N-1).
    """
    assert op == state.head_op + 1, "ops are dense"
    assert state.status is ReplicaStatus.NORMAL, "only a normal primary proposes (G-4)"
    assert state.slot == state.view % state.member_count, "only the primary of a view proposes"
    # Group time never decreases. It stands still while the clock is behind (TM-1).
    ts_us = state.head_ts_us if state.head_ts_us > now_us else now_us
    batch = build_batch(
        state.group_id,
        state.epoch,
        state.view,
        op,
        state.head_hash,
        state.commit_op,
        ts_us,
        sections,
        kind,
    )
    state.head_op = op
    state.head_hash = batch.hash
    state.head_ts_us = ts_us
    return batch


def on_written(state: ReplicaState, op: OpNumber) -> bool:
    """Record that the local disk holds the log up to `op`. Return whether the commit advanced."""
    durable = state.durable
    assert op <= state.head_op, "the disk holds a batch that was never appended"
    assert op == durable[state.slot] + 1, "writes complete in order, each once (S-3)"
    durable[state.slot] = op
    # The commit position is the highest op that a quorum holds durably in this view (N-2).
    decided = op if state.quorum == 1 else quorum_op(durable.values(), state.quorum)
    if decided <= state.commit_op:
        return False
    assert decided <= state.head_op, "a quorum acked an op that was never proposed"
    state.commit_op = decided
    return True
