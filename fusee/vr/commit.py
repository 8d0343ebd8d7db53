"""Advance the commit position, and announce it to the backups in heartbeats."""

from fusee.base.ids import OpNumber
from fusee.vr.messages import Commit
from fusee.vr.quorum import quorum_op
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState


def decide(state: ReplicaState) -> None:
    """Commit every batch that a quorum holds durably in this view (N-2).

    This includes batches inherited from earlier views, because a backup acknowledges only after its
    log view is durable (N-3). The next Prepare or heartbeat carries the new position. A separate
    message would wake every backup once more per commit.
    """
    decided = quorum_op(state.durable.values(), state.quorum)
    if decided > state.commit_op:
        set_commit(state, decided)


def send_heartbeat(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Send a heartbeat, which carries the commit position, to all members and non-voters."""
    state.announced_op = state.commit_op
    message = Commit(
        epoch=state.epoch,
        view=state.view,
        commit=state.commit,
        head_op=state.head_op,
        sent_ns=now_ns,
        silence_ns=state.silence_ns,
        backoff_ns=state.backoff.timeout_ns,
        deploy_rank=state.deploy_rank,
        is_idle=not state.is_leading,
        settled_op=state.checkpoints.settled_op,
        agreed=state.checkpoints.agreed,
        acked=tuple(state.durable.get(slot, 0) for slot in range(state.member_count)),
    )
    ready.messages += [(slot, message) for slot in state.listeners]


def set_commit(state: ReplicaState, op: int) -> None:
    """Set the commit position to `op`, and drop old batches from memory if the tail is too long."""
    assert state.commit_op <= op <= state.head_op
    state.commit_op = OpNumber(op)
    tail, limits = state.tail, state.limits
    if op - tail.base.op > limits.kept_batches or tail.size_bytes > limits.kept_bytes:
        # Drop a sixteenth more than necessary, so that the next commits have nothing to drop.
        kept_batches = limits.kept_batches - limits.kept_batches // 16
        tail.forget(state.whole_op, kept_batches=kept_batches, kept_bytes=limits.kept_bytes)
