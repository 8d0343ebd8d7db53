"""Repair batches that became unreadable on this disk while the log was open (H-5).

    log scrubber ──on_lost──> a copy from memory or from a peer ──> Rewrite

Such damage does not withdraw any ack, because the group tolerates the loss of one copy. But the
next copy to fail may be the last, so the repair starts at once.

Damage that was found when the log was opened is tracked in the tail instead (`fusee.vr.tail`).
"""

from fusee.log.superblock import BatchId
from fusee.vr.messages import BodyState
from fusee.vr.ready import Ready, Rewrite
lazy from fusee.vr.state import ReplicaState


def on_lost(state: ReplicaState, batch: BatchId, ready: Ready) -> None:
    """Start repairing a durable batch that cannot be read. The driver repeats this until it can."""
    entry = state.tail.get(batch.op)
    if entry is None or entry.is_on_disk_only:
        if state.others:
            state.lost[batch.op] = batch.hash
    elif entry.place is BodyState.DURABLE and entry.batch and batch.op not in state.rewriting:
        state.rewriting.add(batch.op)
        ready.rewrites.append(Rewrite(entry.batch, state.log_gen))


def batches_to_repair(state: ReplicaState) -> list[BatchId]:
    """Return the damaged batches to request from peers, except those that a checkpoint covers."""
    covered_op = state.checkpoints.own.op
    state.lost = {op: known for op, known in state.lost.items() if op > covered_op}
    damaged = [BatchId(entry.op, entry.hash) for entry in state.tail.damaged() if entry.hash]
    return damaged + [BatchId(op, known) for op, known in state.lost.items()]


def is_missing(state: ReplicaState) -> bool:
    """Return whether any batch of the log needs repair."""
    return bool(state.lost) or bool(state.tail.damaged())


def is_gone(state: ReplicaState, offered_op: int) -> bool:
    """Return whether an unreadable batch lies between the local checkpoint and an offered one.

    A peer that offers a checkpoint cannot supply the log before it, so the checkpoint is needed.
    """
    own_op = state.checkpoints.own.op
    return any(own_op < op <= offered_op for op in state.lost)
