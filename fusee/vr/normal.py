"""Normal operation on the primary: propose batches, count acks and commit.

The primary orders batches. Every member writes them and reports its durable position. A batch is
committed once a quorum holds it durably in the current view. The primary need not be in that
quorum, so a slow disk on the primary does not slow the group. A group of one runs the same
protocol, with its own disk as the quorum (`fusee.vr.local`).

    groups -> on_groups --Prepare--> peers        (shipped first, N-1)
                  |
                  '--write--> disk --> on_written --> commit

Each handler takes the state and one input, and returns what it decided. None of them blocks,
writes or reads a clock. Handlers leave the state valid even when they refuse their input.

Paper: Liskov and Cowling, VR Revisited (2012), section 4.1. Unlike in the paper, a member
acknowledges a durable prefix of the log, not single operations.
"""

from collections.abc import Sequence

from fusee.base.ids import OpNumber
from fusee.log.batch import DATA, Batch
from fusee.vr import clocks, log_write
from fusee.vr.backup import send_ack
from fusee.vr.checkpoint import quorum_checkpoints
from fusee.vr.commit import decide
from fusee.vr.local import on_groups
from fusee.vr.log_selection import Diverged
from fusee.vr.messages import Prepare, PrepareOk
from fusee.vr.promises import is_log_view_saved
from fusee.vr.reconfig import learners
from fusee.vr.state import ReplicaState, ReplicaStatus
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import Ready


def can_propose(state: ReplicaState) -> bool:
    """Return whether the primary may propose another batch now.

    It must wait until its view has begun (G-4), while it steps down (SD-1), and once it has
    proposed the end of the epoch (M-2). It also waits while it is too far ahead of the commit
    position (N-7) or of its own disk (N-8), and while it does not know its head's time (TM-1).
    """
    return (
        state.status is ReplicaStatus.NORMAL
        and state.is_primary
        and not state.is_abdicated
        and state.ending is None
        and state.head_op - state.commit_op < state.limits.window_batches
        and state.head_op - state.durable[state.slot] < state.limits.lag_batches
        and (state.head_op > state.barrier_op or _knows_head_time(state))
    )


def _knows_head_time(state: ReplicaState) -> bool:
    """Return whether the head's timestamp is known. The next batch must not be older (TM-1).

    It is unknown while a head inherited from an earlier view is damaged.
    """
    head = state.tail.get(state.head_op)
    return head is None or head.batch is not None or head.is_on_disk_only


def propose(
    state: ReplicaState,
    sections: Sequence[tuple[int, bytes]],
    now_us: int,
    ready: Ready,
    kind: int = DATA,
) -> Batch:
    """Append the next batch, send a Prepare to the peers, then submit the local write (N-1)."""
    assert can_propose(state)
    batch = on_groups(state, OpNumber(state.head_op + 1), sections, now_us, kind)
    log_write.append(state, batch)
    message = Prepare(epoch=state.epoch, view=state.view, batch=batch.data, commit=state.commit)
    for slot in state.listeners:
        ready.messages.append((slot, message))
    log_write.pump(state, ready)
    return batch


def on_prepare_ok(state: ReplicaState, slot: int, message: PrepareOk, now_ns: int) -> None:
    """Handle a backup's or a learner's ack, which may also be the reply to a heartbeat."""
    if message.view != state.view or not (state.is_normal and state.is_primary):
        return
    count_ack(state, slot, message.durable)
    if slot >= state.member_count:
        learners.on_learner_ack(state, slot, message, now_ns)
        return
    if not message.echo_ns:
        state.announced_op = -1  # The member has not heard a heartbeat of this view yet.
    quorum_checkpoints.on_report(state, slot, message.checkpoint)
    state.lags_ns[slot] = message.lag_ns
    clocks.on_answer(state, slot, message, now_ns)
    (state.ready_to_lead.add if message.has_room else state.ready_to_lead.discard)(slot)
    (state.unfit.add if message.is_unfit else state.unfit.discard)(slot)
    (state.drained.add if message.is_drained else state.drained.discard)(slot)
    state.missing_code_counts[slot] = message.missing_code_count
    state.deploy_ranks[slot] = message.deploy_rank
    state.reaches[slot] = message.reach
    # Record when the heartbeat was sent, not when the reply came: a late reply proves nothing new.
    state.heard_ns[slot] = max(message.echo_ns, state.heard_ns.get(slot, state.view_since_ns))


def count_ack(state: ReplicaState, slot: int, durable: BatchId) -> None:
    """Check an ack of the current view against the local log, and commit what a quorum holds.

    The replica must be the primary, in status normal. A non-voter's ack does not count (M-8).
    """
    mine = state.tail.hash_at(durable.op)
    if durable.op > state.head_op or (mine is not None and mine != durable.hash):
        raise Diverged(
            durable.op,
            f"the replica in slot {slot} acknowledged a batch that differs from the primary's",
        )
    if slot < state.member_count and durable.op > state.durable.get(slot, 0):
        state.durable[slot] = OpNumber(durable.op)
        if durable.op > state.commit_op:
            decide(state)


def after_write(state: ReplicaState, ready: Ready, *, has_moved: bool) -> None:
    """After a write, commit (on the primary) or acknowledge (on a backup), then start the next
    write.
    """
    if has_moved and state.status is ReplicaStatus.NORMAL:
        if state.is_primary:
            decide(state)
        elif is_log_view_saved(state):
            send_ack(state, ready)
    log_write.pump(state, ready)
