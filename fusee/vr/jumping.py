"""A checkpoint that is in hand takes the place of what this replica lacks.

    the own log holds its batch    the store is exchanged, the log goes on as it is
    the own log ends before it     the log begins there: at once while the view goes on, else
                                   together with the log of the next view (C-6)

Whichever it is, one write of the superblock does it, and the acks that were withheld are given
right after (C-5): what the log holds behind the checkpoint counts as durable from then on.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.fetching import in_hand
from fusee.vr.mending import is_gone
from fusee.vr.promises import may_vouch
from fusee.vr.ready import Keep
from fusee.vr.state import InstallJob, ReplicaStatus, Staged

if TYPE_CHECKING:
    from fusee.log.superblock import Checkpoint
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def use(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Install what is in hand as soon as this log may change."""
    known = state.checkpoints
    if known.fetch is None or known.fetch.is_busy or known.keeping is not None:
        return
    is_needed = known.ruined_op is not None or is_gone(state, known.fetch.checkpoint.op)
    if known.fetch.checkpoint.op <= state.whole_op and not is_needed:
        known.fetch = None  # C-7: the log has come after all.
        return
    if known.fetch.missing is not None and known.fetch.checkpoint.op < known.floor_op:
        known.fetch = None  # C-17: since it was offered the log has let go of what follows it.
        return
    checkpoint = in_hand(state)
    if checkpoint is None or not (state.is_normal and may_vouch(state)):
        return
    state.tail.name(checkpoint.at)  # It may lie in a gap. It is decided, so it is of this log.
    is_before = is_needed and checkpoint.op <= state.tail.base.op
    if is_before or state.tail.holds(checkpoint.at):
        if checkpoint.op >= state.tail.first_in_memory():
            return  # Its write is in flight: after a crash the log would end before the checkpoint.
        known.keeping = ready.keep = Keep(checkpoint, known.floor_op, is_fetched=True)
    elif state.head_op < checkpoint.op:
        _jump(state, checkpoint, now_ns)


def _jump(state: ReplicaState, checkpoint: Checkpoint, now_ns: int) -> None:
    """Follow the log of this view from the checkpoint on: it is a later part of the same log."""
    assert not state.is_primary, "a primary has the log of its view"
    state.status = ReplicaStatus.VIEW_CHANGE
    state.view_since_ns = now_ns
    state.early.clear()
    state.job = InstallJob(state.view, state.vouch, checkpoint.at, checkpoint.at, [], {})
    _begin_at(state, state.job, checkpoint)


def skip(state: ReplicaState, job: InstallJob, missing_op: int) -> bool:
    """Let a log begin at the checkpoint in hand if that holds a batch that is missing."""
    checkpoint = in_hand(state)
    if checkpoint is None or missing_op > checkpoint.op:
        return False
    _begin_at(state, job, checkpoint)
    return True


def rebase(state: ReplicaState, job: InstallJob) -> None:
    """Let a log that is far ahead begin at the checkpoint in hand, if that saves a part of it."""
    checkpoint = in_hand(state)
    if checkpoint is None or job.checkpoint is not None or checkpoint.op <= job.base.op:
        return
    staged = state.staged
    if staged is not None and staged.base == job.base and staged.head.op >= checkpoint.op:
        return
    if checkpoint.op > job.commit.op:
        _begin_at(state, job, checkpoint)
    else:
        job.checkpoint, job.base = checkpoint, checkpoint.at


def _begin_at(state: ReplicaState, job: InstallJob, checkpoint: Checkpoint) -> None:
    """Nothing is to be staged: the checkpoint holds it."""
    at = checkpoint.at
    job.checkpoint, job.is_far = checkpoint, True
    job.base = job.commit = at
    job.links = [link for link in job.links if link.op > at.op]
    state.staged = Staged(at, at)
