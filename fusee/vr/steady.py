"""Decide whether a replica is steady, so that the normal case may take the short path (N-16).

After most inputs, the replica asks every sub-protocol whether it has work (`Replica.look`). Four
inputs make up nearly all of a busy replica's life: a proposal, a Prepare, the end of a write, and
a PrepareOk for a batch. They only move the head, the durable position and the commit position.
While no sub-protocol waits for one of those to move, these inputs skip the look.

Each full look ends by setting `state.is_steady` from `is_steady`. Code that makes work pending
outside a full look must clear the flag. The simulator checks that a skipped look finds nothing.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.mending import is_missing
from fusee.vr.promises import may_vouch
from fusee.vr.reads import is_followed

if TYPE_CHECKING:
    from fusee.vr.state import ReplicaState


def is_steady(state: ReplicaState) -> bool:
    """Return whether the normal case is all that goes on. Valid at the end of a full look."""
    return (
        state.is_normal
        and may_vouch(state)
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
    """Return whether the reign has begun, has its quorum, and no read or reconfiguration waits."""
    return (
        is_followed(state)
        and state.commit_op >= state.barrier_op
        and not state.has_lost_right
        and not state.reads
        and state.wish is None
    )
