"""Install a downloaded checkpoint in place of the batches that this replica lacks.

If the local log holds the checkpoint's batch, only the run store is replaced. If the log ends
before that batch, it restarts at the checkpoint: immediately in status normal, or together with the
new view's log during a view change (C-6).

Either way, one superblock write makes the switch. The batches after the checkpoint then count as
durable, and the replica sends the acks that it had withheld (C-5).
"""

from fusee.vr.checkpoint.fetch import ready_to_install
from fusee.vr.promises import is_log_view_saved
from fusee.vr.ready import Keep, Ready
from fusee.vr.repair import is_gone
from fusee.vr.state import InstallJob, ReplicaState, ReplicaStatus, StagedRange
lazy from fusee.log.superblock import Checkpoint


def install_if_ready(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Install the downloaded checkpoint once the log may change, or cancel a needless download."""
    known = state.checkpoints
    if known.fetch is None or known.fetch.is_busy or known.keeping is not None:
        return
    is_needed = known.damaged_store_op is not None or is_gone(state, known.fetch.checkpoint.op)
    if known.fetch.checkpoint.op <= state.whole_op and not is_needed:
        known.fetch = None  # The log has caught up in the meantime (C-7).
        return
    if known.fetch.missing is not None and known.fetch.checkpoint.op < known.floor_op:
        known.fetch = None  # The log after it has been trimmed since the offer (C-17).
        return
    checkpoint = ready_to_install(state)
    if checkpoint is None or not (state.is_normal and is_log_view_saved(state)):
        return
    state.tail.name(checkpoint.at)  # It is committed, so its hash is valid for an op in a gap.
    is_before = is_needed and checkpoint.op <= state.tail.base.op
    if is_before or state.tail.holds(checkpoint.at):
        if checkpoint.op >= state.tail.first_in_memory():
            return  # Its batch is not on disk yet. After a crash the log would end before it.
        known.keeping = ready.keep = Keep(checkpoint, known.floor_op, is_fetched=True)
    elif state.head_op < checkpoint.op:
        _restart_log_at(state, checkpoint, now_ns)


def _restart_log_at(state: ReplicaState, checkpoint: Checkpoint, now_ns: int) -> None:
    """Restart the log at the checkpoint, which is a later position in the same view's log."""
    assert not state.is_primary, "a primary has the log of its view"
    state.status = ReplicaStatus.VIEW_CHANGE
    state.view_since_ns = now_ns
    state.early.clear()
    state.job = InstallJob(state.view, state.vouch, checkpoint.at, checkpoint.at, [], {})
    _begin_at(state, state.job, checkpoint)


def skip(state: ReplicaState, job: InstallJob, missing_op: int) -> bool:
    """Restart the install at the downloaded checkpoint if it covers `missing_op`.

    Return whether so.
    """
    checkpoint = ready_to_install(state)
    if checkpoint is None or missing_op > checkpoint.op:
        return False
    _begin_at(state, job, checkpoint)
    return True


def rebase(state: ReplicaState, job: InstallJob) -> None:
    """Base a far-ahead install on the downloaded checkpoint if that leaves less to stage."""
    checkpoint = ready_to_install(state)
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
    """Make `job` start at the checkpoint, which leaves no committed batches to stage."""
    at = checkpoint.at
    job.checkpoint, job.is_far = checkpoint, True
    job.base = job.commit = at
    job.links = [link for link in job.links if link.op > at.op]
    state.staged = StagedRange(at, at)
