"""Normal operation on a backup: append the primary's batches in order and acknowledge them.

Paper: Liskov and Cowling, VR Revisited (2012), section 4.1, step 4. Unlike in the paper, a backup
acknowledges the durable prefix of its log in this view, not a single operation.
"""

from collections.abc import Iterable

from fusee.log.batch import BadBatch, Batch, decode_batch
from fusee.vr import backoff, clocks, log_write
from fusee.vr.batch_requests import request_missing
from fusee.vr.commit import set_commit
from fusee.vr.log_selection import Diverged
from fusee.vr.messages import Commit, Prepare, PrepareOk
from fusee.vr.promises import is_log_view_saved
from fusee.vr.rollback_detection import on_acked
from fusee.vr.timeouts import adopt
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState


def on_prepare(state: ReplicaState, message: Prepare, now_ns: int, ready: Ready) -> None:
    """Handle a Prepare if this replica is a backup in status normal in the message's view."""
    if message.view != state.view or not state.is_normal or state.is_primary:
        return
    accept(state, state.primary, message, now_ns, ready)


def accept(state: ReplicaState, primary: int, message: Prepare, now_ns: int, ready: Ready) -> None:
    """Append the batch of a Prepare of the current view. Call only on a backup in status normal."""
    for batch in decode_batches(state, (message.batch,)):
        state.heard_ns[primary] = now_ns
        append_in_order(state, batch, ready)
        adopt_commit(state, message.commit)
        if batch.op > state.head_op:
            request_missing(state, now_ns, ready)


def decode_batches(state: ReplicaState, data: Iterable[bytes]) -> list[Batch]:
    """Decode this group's batches from `data`, stopping at the first item that is malformed.

    A healthy peer never sends such an item, and the transport counts corrupt messages. The replica
    requests the missing batches again later.
    """
    batches: list[Batch] = []
    for one in data:
        try:
            batch = decode_batch(one)
        except BadBatch:
            break
        if batch.group_id == state.group_id:
            batches.append(batch)
    return batches


def append_in_order(state: ReplicaState, batch: Batch, ready: Ready) -> None:
    """Append a batch and its buffered successors, or buffer it if it has arrived early.

    A batch that is already in the log repairs a damaged copy and is acknowledged again.
    """
    op = batch.op
    if op <= state.head_op:
        mine = state.tail.hash_at(op)
        if mine is not None and mine != batch.hash:
            raise Diverged(op, "the primary of this view has proposed two different batches")
        log_write.repair(state, batch, ready)
        acknowledge(state, ready)  # The first ack may have been lost (N-5).
        return
    if op <= state.head_op + state.limits.window_batches:
        state.early[op] = batch
    while (following := state.early.pop(state.head_op + 1, None)) is not None:
        if following.prev != state.head_hash:
            raise Diverged(following.op, "the primary's batch does not follow this log (N-4)")
        log_write.append(state, following)
    log_write.pump(state, ready)


def acknowledge(state: ReplicaState, ready: Ready) -> None:
    """Report this backup's durable position to the primary, if it may do so now (G-3)."""
    if state.is_normal and is_log_view_saved(state) and not state.is_primary:
        send_ack(state, ready)


def send_ack(state: ReplicaState, ready: Ready) -> None:
    """Send a PrepareOk. The backup must be in status normal, with a durable log view (G-2)."""
    # The tail may have dropped the newest durable batch already. Use the tail's base then.
    durable_op = max(state.durable[state.slot], state.tail.base.op)
    message = PrepareOk(
        epoch=state.epoch,
        view=state.view,
        durable=state.tail.id_at(durable_op),
        head_op=state.head_op,
        echo_ns=state.echo_ns,
        lag_ns=state.lag_ns,
        echo_us=state.echo_us,
        has_room=not (state.is_full or state.is_store_stuck or state.is_disk_hung)
        and state.checkpoints.fetch is None,
        checkpoint=state.checkpoints.own,
        is_unfit=state.is_unfit,
        is_drained=state.is_drained,
        missing_code_count=state.missing_code_count,
        deploy_rank=state.deploy_rank,
        reach=state.reach,
    )
    ready.messages.append((state.primary, message))


def on_commit(state: ReplicaState, message: Commit, now_ns: int, ready: Ready) -> None:
    """Handle the primary's heartbeat: adopt its commit position and timeouts, then reply."""
    if message.view != state.view or not state.is_normal or state.is_primary:
        return
    state.heard_ns[state.primary] = now_ns
    state.told_op = max(state.told_op, message.commit.op)
    state.told_head_op, state.is_primary_idle = message.head_op, message.is_idle
    state.deploy_ranks[state.primary] = message.deploy_rank
    adopt_commit(state, message.commit)
    state.checkpoints.settled_op = max(state.checkpoints.settled_op, message.settled_op)
    state.checkpoints.agree(message.agreed)
    on_acked(state, message.acked)
    if message.backoff_ns or state.backoff.timeout_ns:
        backoff.decay(state, now_ns)
        backoff.adopt(state, message.backoff_ns)
    state.echo_ns, state.echo_us = message.sent_ns, clocks.wall_clock_us(state, now_ns)
    adopt(state, message.silence_ns)
    acknowledge(state, ready)
    if message.head_op > state.head_op:
        request_missing(state, now_ns, ready)


def adopt_commit(state: ReplicaState, commit: BatchId) -> None:
    """Advance the commit position to `commit`, but not beyond this log's head (N-6)."""
    assert state.log_view == state.view
    if commit.op <= state.head_op:
        mine = state.tail.hash_at(commit.op)
        if mine is None:
            return  # The op has left the tail, or is in a gap, where no commit position may be.
        if mine != commit.hash:
            raise Diverged(commit.op, "the primary committed a different batch than this log has")
    op = min(commit.op, state.head_op)
    if op > state.commit_op:
        set_commit(state, op)
