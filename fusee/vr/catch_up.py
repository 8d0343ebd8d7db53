"""Serve and receive the batches that a replica lacks: those after its head, and damaged ones.

Every replica in status normal has the log of its view and can answer `GetLog`. `GetBatches`
requests batches by identity from any replica, and the requester accepts only a batch whose identity
is in its own hash chain (H-4). A replica that lacks a batch or cannot read it does not reply,
because a negative reply proves nothing outside a view change (H-3).
"""

from collections.abc import Iterable, Sequence

from fusee.log.superblock import BatchId
from fusee.vr import gaps, log_stage, log_write
from fusee.vr.backup import adopt_commit, append_in_order, decode_batches
from fusee.vr.batch_requests import BATCHES_PER_MESSAGE_MAX, request_missing
from fusee.vr.checkpoint import serve
from fusee.vr.messages import Batches, GetBatches, GetLog, LogRange
from fusee.vr.promises import is_view_saved
from fusee.vr.ready import ReadLog, Ready
lazy from fusee.log.batch import Batch
lazy from fusee.vr.state import ReplicaState

BYTES_PER_MESSAGE_MAX = 1 << 20


def on_get_log(state: ReplicaState, slot: int, message: GetLog, ready: Ready) -> None:
    """Send log entries to a lagging replica of this view.

    In a view change, send only committed ones.
    """
    if message.view != state.view or not is_view_saved(state):
        return
    after = message.after
    end_op = state.head_op if state.is_normal else _decided_op(state)
    if after.op >= end_op:
        return
    if after.op < state.tail.base.op:
        state.checkpoints.is_awaited = True
        ready.reads.append(ReadLog(slot, after, until_op=state.tail.base.op))
        return
    if state.tail.hash_at(after.op) != after.hash:
        return  # The requester has not installed this view's log yet.
    following = state.tail.get(after.op + 1)
    if following is not None and following.is_on_disk_only:
        ready.reads.append(ReadLog(slot, after, until_op=state.commit_op))
        return
    entries = state.tail.after(after.op)[: end_op - after.op]
    batches = fit_in_message(entry.batch for entry in entries)
    if batches:
        ready.messages.append((slot, range_of(state, after, batches)))


def _decided_op(state: ReplicaState) -> int:
    """Return the last op that is known to be committed.

    The batch that ended the previous epoch is committed, but a replaced member gets no further
    heartbeat that says so (M-6).
    """
    start = state.table.start
    return start.op if start.op > state.commit_op and state.tail.holds(start) else state.commit_op


def fit_in_message(batches: Iterable[Batch | None]) -> list[Batch]:
    """Return the leading batches that fit in one message, stopping at an unreadable one (None).

    The first batch is included even if it exceeds the size limit.
    """
    taken: list[Batch] = []
    size_bytes = 0
    for batch in batches:
        if batch is None or len(taken) == BATCHES_PER_MESSAGE_MAX:
            break
        size_bytes += len(batch.data)
        if taken and size_bytes > BYTES_PER_MESSAGE_MAX:
            break
        taken.append(batch)
    return taken


def on_read(state: ReplicaState, read: ReadLog, batches: Sequence[Batch], ready: Ready) -> None:
    """Reply to a peer with the batches read from disk for it, which may be only some, or none."""
    if not batches:
        serve.on_nothing_read(state, read, ready)
        return
    if read.after is None:
        ready.messages.append((read.to, _bodies(state, batches)))
    elif is_view_saved(state):
        # Committed batches are in every later view's log, so a view change since is harmless.
        ready.messages.append((read.to, range_of(state, read.after, batches)))


def range_of(state: ReplicaState, after: BatchId, batches: Iterable[Batch]) -> LogRange:
    """Return the message that carries batches of this view's log."""
    return LogRange(
        epoch=state.epoch,
        view=state.view,
        after=after,
        batches=tuple(batch.data for batch in batches),
        commit=state.commit,
    )


def on_log_range(state: ReplicaState, message: LogRange, now_ns: int, ready: Ready) -> None:
    """Handle batches of this view's log, sent by the primary or by another backup."""
    if message.view != state.view:
        return
    if not state.is_normal:
        log_stage.on_range(state, message, ready)
        return
    if state.is_primary:
        return
    head_op = state.head_op
    for batch in decode_batches(state, message.batches):
        append_in_order(state, batch, ready)
    adopt_commit(state, message.commit)
    if state.head_op == head_op:
        return  # If a duplicate caused a request, each copy would live on until the log's end.
    state.asking.restart()
    if state.early or message.commit.op > state.head_op:
        request_missing(state, now_ns, ready)


def on_get_batches(state: ReplicaState, slot: int, message: GetBatches, ready: Ready) -> None:
    """Send the batches that a peer has requested by identity, from memory or from disk."""
    found: list[Batch] = []
    older: list[BatchId] = []
    for wanted in message.wanted[:BATCHES_PER_MESSAGE_MAX]:
        entry = state.tail.get(wanted.op)
        if wanted.op <= state.tail.base.op or (entry is not None and entry.is_on_disk_only):
            older.append(wanted)
        elif entry is not None and entry.hash == wanted.hash and entry.batch is not None:
            found.append(entry.batch)
    if found:
        ready.messages.append((slot, _bodies(state, found)))
    if older:
        ready.reads.append(ReadLog(slot, None, wanted=tuple(older)))


def _bodies(state: ReplicaState, found: Iterable[Batch]) -> Batches:
    data = tuple(batch.data for batch in fit_in_message(found))
    return Batches(epoch=state.epoch, view=state.saved_view, batches=data)


def on_batches(state: ReplicaState, message: Batches, ready: Ready) -> bool:
    """Handle batches requested by identity.

    Return whether the pending install needed any of them.
    """
    has_come = False
    for batch in decode_batches(state, message.batches):
        identity = BatchId(batch.op, batch.hash)
        job = state.job
        if job is not None and identity in job.links and identity not in job.bodies:
            job.bodies[identity] = batch
            state.asking.restart()  # After progress, send the next request without delay.
            has_come = True
        before = state.tail.get(batch.op - 1)
        unnamed = before if before is not None and not before.hash else None
        log_write.repair(state, batch, ready)
        if ready.rewrites:
            state.asking.restart()
        if unnamed is not None and unnamed.hash:
            gaps.ask_for_next(state, unnamed.op, ready)
    return has_come
