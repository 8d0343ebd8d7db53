"""From the head of the log to the disk, one write at a time and in order (S-3).

    append -> tail: MEMORY -> write under way -> on_written -> DURABLE

A completion counts only if the log still holds the batch and has not been replaced (S-4):
otherwise the write of a batch that a later view dropped would make its successor durable.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import OpNumber
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.log.superblock import BatchId
from fusee.vr import ending
from fusee.vr.messages import Place
from fusee.vr.ready import Rewrite, Write
from fusee.vr.tail import entry_of

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def append(state: ReplicaState, batch: Batch) -> None:
    """Put a batch at the head of the log, in memory. `pump` writes it."""
    state.tail.append(entry_of(batch, Place.MEMORY))
    state.take_head()
    ending.note(state, batch)


def pump(state: ReplicaState, ready: Ready) -> None:
    """Submit the next write if none is under way."""
    if state.writing is not None or not state.is_normal:
        return
    entry = state.tail.get(max(state.unwritten_op, state.durable_op + 1))
    while entry is not None and entry.place is not Place.MEMORY:
        entry = state.tail.get(entry.op + 1)
    if entry is None:
        return
    batches = _gather(state, entry.op)
    state.writing = identity_of(batches[-1])
    state.unwritten_op = batches[-1].op + 1
    ready.write = Write(batches, state.log_gen, state.durable_op)


def _gather(state: ReplicaState, op: int) -> tuple[Batch, ...]:
    """Return all that waits from an op on, as far as one write should go (N-10).

    One batch a write would let a slow disk fall behind by the rest, without end.
    """
    batches: list[Batch] = []
    left_bytes = BATCH_CLOSE_BYTES
    while (entry := state.tail.get(op)) is not None and entry.place is Place.MEMORY:
        assert entry.batch is not None, "a batch in memory without its body"
        left_bytes -= len(entry.batch.data)
        if batches and left_bytes < 0:
            break
        batches.append(entry.batch)
        op += 1
    return tuple(batches)


def on_completed(state: ReplicaState, written: Write) -> bool:
    """A write has ended well; return whether more of the log is durable now."""
    ended = [identity_of(batch) for batch in written.batches]
    assert state.writing == ended[-1], "a write ended that was not under way"
    state.writing = None
    moves = [_made_durable(state, batch, written.log_gen) for batch in ended]
    return any(moves)


def identity_of(batch: Batch) -> BatchId:
    """Return what a batch is known by (B-2)."""
    return BatchId(batch.op, batch.hash)


def _made_durable(state: ReplicaState, written: BatchId, log_gen: int) -> bool:
    entry = state.tail.get(written.op)
    if log_gen != state.log_gen or entry is None or entry.hash != written.hash:
        return False
    entry.place = Place.DURABLE
    return advance(state)


def advance(state: ReplicaState) -> bool:
    """Let durable reach up to the first op whose body is not; return whether it moved."""
    durable_op = OpNumber(state.tail.first_not_durable(state.durable_op) - 1)
    if durable_op <= state.durable_op:
        return False
    state.durable[state.slot] = durable_op
    if state.unknown is not None and durable_op >= state.unknown.last_op:
        # V-11: what was in doubt has been written again, under this log view.
        state.unknown, state.unknown_op_max = None, 0
    return True


def repair(state: ReplicaState, batch: Batch, ready: Ready) -> None:
    """Write the body of a damaged batch again (H-1); another one of its op is ignored (H-4)."""
    entry = state.tail.get(batch.op)
    if entry is not None and entry.hash == batch.hash and entry.place is Place.DAMAGED:
        state.tail.mend(entry, batch)
        state.head_ts_us = max(state.head_ts_us, batch.ts_us)
        ending.note(state, batch)
    elif state.lost.get(batch.op) != batch.hash:
        return
    if batch.op not in state.rewriting:
        state.rewriting.add(batch.op)
        ready.rewrites.append(Rewrite(batch, state.log_gen))


def on_rewritten(state: ReplicaState, written: BatchId, log_gen: int) -> bool:
    """A damaged batch is whole again; return whether more of the log is durable now."""
    state.rewriting.discard(written.op)
    state.lost.pop(written.op, None)
    state.repaired += 1
    return _made_durable(state, written, log_gen)
