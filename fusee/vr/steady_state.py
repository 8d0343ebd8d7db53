"""Decide whether a replica is steady, so that normal operation may take the short path (N-16).

After most inputs, `Replica.full_check` asks every sub-protocol whether it has work. But nearly all
inputs of a busy replica are of four kinds: a proposal, a Prepare, a completed write, and a
PrepareOk for a batch. These only move the head, the durable position and the commit position. While
no sub-protocol waits for one of those to move, the replica is steady, and these inputs skip
`full_check`.

`full_check` ends by setting `state.is_steady` from `is_steady`. Code that makes work pending
anywhere else must clear the flag. The simulator checks that a skipped call would have found no
work.
"""

from fusee.vr.promises import is_log_view_saved
from fusee.vr.reads import is_followed
from fusee.vr.repair import is_missing
lazy from fusee.vr.state import ReplicaState


def is_steady(state: ReplicaState) -> bool:
    """Return whether only normal operation is in progress. Valid at the end of a full check."""
    return (
        state.is_normal
        and is_log_view_saved(state)
        and state.ending is None
        and not is_missing(state)
        and _has_no_checkpoint_work(state)
        and (not state.is_primary or _leads_undisturbed(state))
    )


def _has_no_checkpoint_work(state: ReplicaState) -> bool:
    """Return whether no checkpoint is being fetched, or waits for the log to reach it."""
    known = state.checkpoints
    return known.fetch is None and known.made.op <= min(known.own.op, state.commit_op)


def _leads_undisturbed(state: ReplicaState) -> bool:
    """Return whether the primary has a quorum and no inherited batch, read or reconfiguration
    waits.
    """
    return (
        is_followed(state)
        and state.commit_op >= state.barrier_op
        and not state.has_lost_right
        and not state.reads
        and state.pending_table is None
    )
