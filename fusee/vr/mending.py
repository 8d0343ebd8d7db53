"""Batches that this disk had, and cannot read any more (H-5).

    node: reads the log again, a little at a time ──on_lost──> memory, or whoever has it ──> Rewrite

What has rotted since the log was opened changes nothing of what was acknowledged: a group may lose
such a copy. But the next one to rot may be the last, so it is asked for at once.
What was damaged when the log was opened is in the tail (`fusee.vr.tail`), and this is not.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.superblock import BatchId
from fusee.vr.messages import Place
from fusee.vr.ready import Rewrite

if TYPE_CHECKING:
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def on_lost(state: ReplicaState, batch: BatchId, ready: Ready) -> None:
    """A durable batch cannot be read. Told again and again until it can."""
    entry = state.tail.get(batch.op)
    if entry is None or entry.is_on_disk_only:
        if state.others:
            state.lost[batch.op] = batch.hash
    elif entry.place is Place.DURABLE and entry.batch and batch.op not in state.rewriting:
        state.rewriting.add(batch.op)
        ready.rewrites.append(Rewrite(entry.batch, state.log_gen))


def missed(state: ReplicaState) -> list[BatchId]:
    """Return the batches whose bodies are to be had from others. What a checkpoint has is not."""
    covered_op = state.checkpoints.own.op
    state.lost = {op: known for op, known in state.lost.items() if op > covered_op}
    damaged = [BatchId(entry.op, entry.hash) for entry in state.tail.damaged() if entry.hash]
    return damaged + [BatchId(op, known) for op, known in state.lost.items()]


def is_missing(state: ReplicaState) -> bool:
    """Whether there are such batches."""
    return bool(state.lost) or bool(state.tail.damaged())


def is_gone(state: ReplicaState, offered_op: int) -> bool:
    """Whether a batch has rotted that the own store lacks, and another one has: who offers a
    checkpoint cannot give the log before it."""
    own_op = state.checkpoints.own.op
    return any(own_op < op <= offered_op for op in state.lost)
