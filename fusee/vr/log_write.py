"""Write appended batches to disk, one write at a time and in order (S-3).

    append -> tail: MEMORY -> write under way -> on_written -> DURABLE

A completion counts only if the log still holds the batch and has not been replaced (S-4). Otherwise
the write of a batch that a later view dropped would mark its replacement as durable.
"""

from collections.abc import Iterable

from fusee.base.ids import OpNumber
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.log.batch import DATA, Batch
from fusee.log.superblock import BatchId
from fusee.vr.log_selection import Diverged
from fusee.vr.messages import BodyState
from fusee.vr.ready import Ready, Rewrite, Write
from fusee.vr.reconfig import epoch_end
from fusee.vr.tail import Entry
lazy from fusee.vr.state import ReplicaState


def append(state: ReplicaState, batch: Batch) -> None:
    """Put a batch at the head of the log, in memory. `pump` writes it."""
    state.tail.append(
        Entry(batch.op, batch.hash, batch.prev, BodyState.MEMORY, batch, len(batch.data))
    )
    state.head_op, state.head_hash = batch.op, batch.hash
    state.head_ts_us = max(state.head_ts_us, batch.ts_us)
    if batch.kind != DATA:
        epoch_end.note(state, batch)


def pump(state: ReplicaState, ready: Ready) -> None:
    """Submit the next write, unless one is in flight.

    A write takes all waiting batches, up to a size limit (N-10). With one batch per write, a slow
    disk would fall further and further behind.
    """
    if state.unwritten_op > state.head_op:
        return
    if state.writing is not None or not state.is_normal:
        return
    durable_op = state.durable[state.slot]
    batches = state.tail.unwritten(max(state.unwritten_op, durable_op + 1), BATCH_CLOSE_BYTES)
    if batches:
        last = batches[-1]
        state.writing = BatchId(last.op, last.hash)
        state.unwritten_op = last.op + 1
        ready.write = Write(batches, state.log_gen, durable_op)


def on_completed(state: ReplicaState, written: Write) -> bool:
    """Record a successful write. Return whether the durable position advanced."""
    last = written.batches[-1]
    assert state.writing == BatchId(last.op, last.hash), "the completed write was not in flight"
    state.writing = None
    return _mark_durable(state, written.batches, written.log_gen)


def identity_of(batch: Batch) -> BatchId:
    """Return a batch's identity: its op and its hash (B-2)."""
    return BatchId(batch.op, batch.hash)


def _mark_durable(state: ReplicaState, batches: Iterable[Batch], log_gen: int) -> bool:
    """Mark those batches that the log still holds; return whether the durable position moved."""
    has_marked = False
    for batch in batches:
        entry = state.tail.get(batch.op)
        if log_gen == state.log_gen and entry is not None and entry.hash == batch.hash:
            entry.place = BodyState.DURABLE
            has_marked = True
    return has_marked and advance(state)


def advance(state: ReplicaState) -> bool:
    """Advance the durable position over all consecutive durable batches.

    Return whether it moved.
    """
    before_op = state.durable[state.slot]
    durable_op = OpNumber(state.tail.first_not_durable(before_op) - 1)
    if durable_op <= before_op:
        return False
    state.durable[state.slot] = durable_op
    if state.unknown is not None and durable_op >= state.unknown.last_op:
        # The uncertain ops have been written again in this log view, so they are certain (V-11).
        state.unknown, state.unknown_op_max = None, 0
    return True


def repair(state: ReplicaState, batch: Batch, ready: Ready) -> None:
    """Rewrite a damaged batch from a good copy (H-1). A copy with another hash is ignored (H-4)."""
    entry = state.tail.get(batch.op)
    if entry is not None and entry.hash == batch.hash and entry.place is BodyState.DAMAGED:
        if entry.prev not in (b"", batch.prev):
            raise Diverged(batch.op, "a repaired batch does not follow the one before it (H-9)")
        state.tail.repair(entry, batch)
        state.head_ts_us = max(state.head_ts_us, batch.ts_us)
        epoch_end.note(state, batch)
    elif state.lost.get(batch.op) != batch.hash:
        return
    if batch.op not in state.rewriting:
        state.rewriting.add(batch.op)
        ready.rewrites.append(Rewrite(batch, state.log_gen))


def on_rewritten(state: ReplicaState, written: Batch, log_gen: int) -> bool:
    """Record a completed repair. Return whether the durable position advanced."""
    state.rewriting.discard(written.op)
    state.lost.pop(written.op, None)
    state.repaired += 1
    return _mark_durable(state, (written,), log_gen)
