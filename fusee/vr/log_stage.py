"""Fetch a new view's log that is far ahead of the local one, and stream it to disk in pieces.

    far behind --GetLog--> any replica in the view --LogRange--> Stage, Stage, ... -> Install

StartView or the reports of a view change give a commit position. The log up to there is the same in
every later view. The replica requests it in order, verifies each batch by its link to the previous
one, and writes it into an open bracket, so it never holds the whole log in memory.

The local log stays current (V-4) until the bracket is closed together with the uncommitted batches
(I-1). If the view ends first, the next view continues after the staged batches (I-6).

If every peer has trimmed the needed part, the log starts at a checkpoint
(`fusee.vr.checkpoint.install`).
"""

from collections.abc import Sequence

from fusee.log.superblock import BatchId
from fusee.vr.backup import decode_batches
from fusee.vr.batch_requests import may_ask, request_log_after
from fusee.vr.checkpoint.install import rebase
from fusee.vr.log_selection import Diverged
from fusee.vr.ready import Ready, Stage
from fusee.vr.state import InstallJob, ReplicaState, StagedRange
lazy from fusee.log.batch import Batch
lazy from fusee.vr.messages import LogRange


def begin(
    state: ReplicaState, links: Sequence[BatchId], commit: BatchId, start: BatchId | None
) -> None:
    """Start installing a log of which only `commit` and the batches above it, `links`, are known.

    `start` is the head of the log that the view began with, or None if it begins with this log.
    """
    base, head = _intact_base(state), links[-1] if links else commit
    state.job = InstallJob(state.view, start or head, commit, base, [*links], {}, is_far=True)
    state.asking.restart()


def _intact_base(state: ReplicaState) -> BatchId:
    """Return the last batch of the local log's prefix that is committed, undamaged and on disk."""
    damaged = next((entry.op - 1 for entry in state.tail.damaged()), state.commit_op)
    # Stage damaged batches again too: the new tail will not remember that they need repair (V-13).
    return state.tail.id_at(min(state.commit_op, damaged, state.tail.first_in_memory() - 1))


def is_complete(state: ReplicaState, job: InstallJob) -> bool:
    """Return whether all committed batches of the install are staged, or none needs to be."""
    if not job.is_far:
        return True
    return not state.is_staging and state.staged == StagedRange(job.base, job.commit)


def continue_staging(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Request the batches that follow the staged ones."""
    job, staged = state.job, state.staged
    assert job is not None
    if state.is_staging:
        return
    rebase(state, job)
    if staged is None or staged.base != job.base or staged.head.op > job.commit.op:
        # Also start over if more is staged than this view knows to be committed.
        staged = state.staged = StagedRange(job.base, job.base)
    if job.checkpoint is None and staged.head.op < (own := _intact_base(state)).op < job.commit.op:
        # Damage has been repaired since, so move the base forward. The batches after the damage may
        # exist nowhere else, and no checkpoint is fetched for what the local log holds (C-7).
        staged = state.staged = StagedRange(own, own)
        job.base = own
    if may_ask(state, now_ns):
        request_log_after(state, staged.head, ready)


def on_range(state: ReplicaState, message: LogRange, ready: Ready) -> None:
    """Verify the received batches that follow the staged ones, and ask the driver to stage them."""
    job, staged = state.job, state.staged
    if job is None or not job.is_far or staged is None or state.is_staging:
        return
    if message.after != staged.head:
        return  # A duplicate reply.
    head = staged.head
    batches: list[Batch] = []
    for batch in decode_batches(state, message.batches):
        if batch.op > job.commit.op:
            break
        if batch.op != head.op + 1 or batch.prev != head.hash:
            raise Diverged(batch.op, "a peer's log in this view does not continue the local log")
        head = BatchId(batch.op, batch.hash)
        batches.append(batch)
    if head.op == job.commit.op and head != job.commit:
        raise Diverged(head.op, "members of this view have committed different batches")
    if batches:
        state.is_staging = True
        # The last batch may become the head, and group time must not go back from it (J13).
        state.head_ts_us = max(state.head_ts_us, batches[-1].ts_us)
        ready.stage = Stage(staged.base, staged.head, tuple(batches), head)


def on_staged(state: ReplicaState, stage: Stage, now_ns: int) -> None:
    """Record that a `Stage` has completed."""
    assert state.is_staging, "a Stage completed that was not in progress"
    state.is_staging = False
    if state.checkpoints.fetch is not None:
        state.checkpoints.fetch.tries = 0  # The log after the checkpoint is arriving, so keep it.
    if state.staged == StagedRange(stage.base, stage.after):
        state.staged = StagedRange(stage.base, stage.head)
        state.asking.restart()  # Progress: ask again at once and restart the timeout (V-5).
        state.view_since_ns = now_ns
