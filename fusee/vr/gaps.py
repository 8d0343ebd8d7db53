"""Fill gaps: runs of damaged batches of which only the last one is known by its hash (H-9 to H-11).

    batch 7 | 8? | 9? | 10, hash h | batch 11        fetch 10 by h; it names 9; fetch 9; ...

Each batch proves the hash of the one before it, so a gap closes from its end, and every batch is
verified against this log's own chain (H-4). Any member may answer, in any status. Therefore members
with gaps in different places repair each other even when no view can begin.
"""

from typing import Final

from fusee.vr import log_write
from fusee.vr.messages import GetBatches
from fusee.vr.repair import batches_to_repair
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState

REWRITES_MAX: Final = 32
"""With this many repairs waiting for the disk, the next batch of a gap waits for a timer."""


def first_undecided_op(state: ReplicaState) -> int:
    """Return the first op above the commit position whose hash is unknown, or 0 if none is."""
    return next((entry.op for entry in state.tail.after(state.commit_op) if not entry.hash), 0)


def ask_for_next(state: ReplicaState, op: int, ready: Ready) -> None:
    """Request the batch at `op` at once, now that its successor has revealed its hash.

    A view change waits for rewrites (V-3), so it does not start any for committed batches (H-7).
    """
    use_candidates(state, ready)
    is_urgent = state.is_normal or op > state.commit_op
    if is_urgent and len(state.rewriting) < REWRITES_MAX:
        _ask(state, [state.tail.id_at(op)], ready)


def ask_during_view_change(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Request the damaged batches that the view change may be waiting for.

    A gap above the commit position keeps this member from reporting its whole log. Other damage is
    repaired after the view has begun (H-7), unless the view change stalls: a lagging member may
    need the batch, and the only member that has it may not know that it is committed.
    """
    is_stalled = now_ns - state.view_since_ns > state.silence_ns
    if not (is_stalled or first_undecided_op(state)):
        return
    use_candidates(state, ready)
    wanted = [one for one in batches_to_repair(state) if is_stalled or one.op > state.commit_op]
    if wanted:
        _ask(state, wanted[:REWRITES_MAX], ready)


def use_candidates(state: ReplicaState, ready: Ready) -> None:
    """Repair damaged batches from the local candidates whose hashes are confirmed by now (H-11)."""
    tail = state.tail
    for identity in sorted(tail.candidates, key=lambda one: one.op, reverse=True):
        if tail.hash_at(identity.op) is not None:
            log_write.repair(state, tail.candidates.pop(identity), ready)


def _ask(state: ReplicaState, wanted: list[BatchId], ready: Ready) -> None:
    question = GetBatches(epoch=state.epoch, view=state.saved_view, wanted=tuple(wanted))
    ready.messages += [(slot, question) for slot in state.listeners]
