"""The state and the steps of the protocol that need no peer: all that a group of one runs.

A group of one cannot lose committed batches to a peer. It still leads only a later view after a
restart (R-1), and saves that view before it enters status normal, so its log never holds a batch of
an unsaved view (G-4). It then builds batches as the primary of any group does, and its own disk is
the quorum.

A standalone engine imports this module and none of the sub-protocols.
"""

from collections.abc import Sequence
from enum import Enum

import msgspec

from fusee.base.ids import BatchHash, Epoch, OpNumber, View
from fusee.log.batch import DATA, Batch, build_batch
from fusee.vr.quorum import quorum_op, quorum_size


class ReplicaStatus(Enum):
    """The protocol status of a replica; see docs/internals/replication.md."""

    RECOVERING = "recovering"
    """The log has been read, but the view to resume in is not saved yet."""
    NORMAL = "normal"
    VIEW_CHANGE = "view_change"
    BARRED = "barred"
    """The directory was rolled back.

    The replica ignores all messages and is about to stop (L-5).
    """


class LocalState(msgspec.Struct):
    """A replica's place in its group, its view, and the head and commit position of its log.

    `durable` maps each slot to its durable op in this view.
    """

    group_id: bytes
    slot: int
    member_count: int
    epoch: Epoch
    view: View
    log_view: View
    status: ReplicaStatus
    head_op: OpNumber
    head_hash: BatchHash
    head_ts_us: int
    commit_op: OpNumber
    durable: dict[int, OpNumber]
    quorum: int = 0

    def __post_init__(self) -> None:
        """Derive the quorum once: it is read on every commit."""
        self.quorum = quorum_size(self.member_count)

    @property
    def durable_op(self) -> OpNumber:
        """The op up to which this replica's own disk holds everything."""
        return self.durable[self.slot]

    def check(self) -> None:
        """Assert the invariants. A violation is a bug and must stop the replica."""
        assert self.log_view <= self.view, "a log cannot be of a view not yet entered"
        assert self.durable[self.slot] <= self.head_op, "durable beyond what was appended"
        assert self.commit_op <= self.head_op, "committed beyond what was appended"
        if self.status is ReplicaStatus.NORMAL:
            assert self.log_view == self.view, "normal operation on a log of another view (G-4)"


def on_recovered(state: LocalState) -> None:
    """Move a standalone replica to the next view, after its log has been read to a certain end.

    The caller must save the view in the superblock, and then call `on_view_persisted`.
    """
    assert state.status is ReplicaStatus.RECOVERING
    assert state.member_count == 1, "a larger group changes views by quorum"
    state.view = View(state.view + 1)
    state.log_view = state.view


def on_view_persisted(state: LocalState) -> None:
    """Enter status normal, now that the new view is in the superblock."""
    assert state.status is ReplicaStatus.RECOVERING
    assert state.log_view == state.view
    state.status = ReplicaStatus.NORMAL
    state.check()


def on_groups(
    state: LocalState,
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


def on_written(state: LocalState, op: OpNumber) -> bool:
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


def lone_state(
    group_id: bytes, *, view: int, head_op: int, head_hash: bytes, ts_us: int
) -> LocalState:
    """Return the state of a group of one whose log has been read."""
    return LocalState(
        group_id=group_id,
        slot=0,
        member_count=1,
        epoch=Epoch(0),
        view=View(view),
        log_view=View(view),
        status=ReplicaStatus.RECOVERING,
        head_op=OpNumber(head_op),
        head_hash=BatchHash(head_hash),
        head_ts_us=ts_us,
        commit_op=OpNumber(head_op),
        durable={0: OpNumber(head_op)},
    )
