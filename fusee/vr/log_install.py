"""Install the log of a new view on this replica, and begin the view.

    batch identities -> fetch bodies -> write one bracket -> save the log view -> status normal

The order matters (I-2): a log view that was saved before its log would claim batches that the disk
does not hold. The old log stays current until the bracket is durable. Then log and log view change
together (I-3), even if the replica has entered a later view in the meantime.

Paper: Liskov and Cowling, VR Revisited (2012), section 4.2, steps 3 to 5.
"""

from collections.abc import Iterable, Sequence

from fusee.base.ids import OpNumber, View
from fusee.log.superblock import BatchId
from fusee.vr import gaps, log_stage
from fusee.vr.backup import acknowledge
from fusee.vr.batch_requests import BATCHES_PER_MESSAGE_MAX, may_ask
from fusee.vr.checkpoint import install, quorum_checkpoints
from fusee.vr.commit import decide, set_commit
from fusee.vr.log_selection import Diverged
from fusee.vr.log_write import pump
from fusee.vr.messages import BodyState, GetBatches, GetView, StartView
from fusee.vr.promises import is_log_view_saved, is_view_saved, save
from fusee.vr.ready import Install, Ready
from fusee.vr.reconfig import epoch_end
from fusee.vr.state import InstallJob, ReplicaState, ReplicaStatus
from fusee.vr.tail import LogTail, entry_of
lazy from fusee.log.batch import Batch


def begin(
    state: ReplicaState,
    links: Sequence[BatchId],
    commit: BatchId,
    start: BatchId | None,
    now_ns: int,
    ready: Ready,
) -> None:
    """Start installing the view's log. `links` identifies its batches above the commit position.

    `start` is the head of the log that the view began with, or None if it begins with this log.
    """
    assert state.status is ReplicaStatus.VIEW_CHANGE
    # Committed batches may not be on this disk yet. Damaged ones are repaired later (I-5).
    base = state.tail.id_at(min(state.commit_op, state.tail.first_in_memory() - 1))
    links = [state.tail.id_at(op) for op in range(base.op + 1, state.commit_op + 1)] + [*links]
    for place, link in enumerate(links):
        entry = state.tail.get(link.op)
        if entry is None or entry.hash != link.hash or entry.place is not BodyState.DURABLE:
            rest = list(links[place:])
            break
        base = link
    else:
        rest = []
    head = rest[-1] if rest else base
    state.job = InstallJob(state.view, start or head, commit, base, rest, {})
    state.asking.restart()
    continue_install(state, now_ns, ready)


def continue_install(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Request the missing batch bodies, or submit the install once all have arrived (I-1)."""
    job = state.job
    if job is None or job.is_submitted or not is_view_saved(state) or state.writing is not None:
        return
    if not log_stage.is_complete(state, job):
        log_stage.continue_staging(state, now_ns, ready)
        return
    missing = _missing(state, job)
    if missing and install.skip(state, job, missing[0].op):
        missing = _missing(state, job)
    if missing and not may_ask(state, now_ns):
        return
    if missing:
        wanted = tuple(missing[:BATCHES_PER_MESSAGE_MAX])
        question = GetBatches(epoch=state.epoch, view=state.saved_view, wanted=wanted)
        ready.messages += [(slot, question) for slot in state.listeners]
        return
    job.is_submitted = True
    if not job.links and job.base.op == state.head_op and not job.is_far:
        _adopt(state, job, (), ready)  # The local log is already identical to the new one.
        return
    batches = tuple(body for link in job.links if (body := _body(state, job, link)) is not None)
    staged = job.commit if job.is_far else job.base
    head = job.links[-1] if job.links else staged
    ready.install = Install(job.view, job.base, staged, batches, job.start, head, job.checkpoint)


def _missing(state: ReplicaState, job: InstallJob) -> list[BatchId]:
    return [link for link in job.links if _body(state, job, link) is None]


def _body(state: ReplicaState, job: InstallJob, link: BatchId) -> Batch | None:
    entry = state.tail.get(link.op)
    if entry is not None and entry.hash == link.hash and entry.place is not BodyState.DAMAGED:
        return entry.batch
    return job.bodies.get(link)


def on_installed(state: ReplicaState, installed: Install, ready: Ready) -> None:
    """Switch to the installed log now that its bracket is durable, even if its view has ended."""
    job = state.job
    assert job is not None
    assert job.is_submitted
    assert job.view == installed.view
    _adopt(state, job, installed.batches, ready)


def _adopt(state: ReplicaState, job: InstallJob, batches: Iterable[Batch], ready: Ready) -> None:
    entries = [entry_of(batch, BodyState.DURABLE) for batch in batches]
    if job.is_far:
        state.tail = LogTail(job.commit, entries)
        state.commit_op = OpNumber(max(job.commit.op, state.commit_op))
        if job.checkpoint is not None:
            quorum_checkpoints.on_installed(state, job.checkpoint, ready)
    else:
        state.tail.replace_after(job.base.op, entries)
    state.staged = None
    state.log_gen += 1
    state.rewriting.clear()
    unknown = state.unknown
    if unknown is not None and (job.view > state.log_view or unknown.last_op <= job.commit.op):
        state.unknown, state.unknown_op_max = None, 0
    state.log_view = View(job.view)
    state.vouch = job.start
    kept_op = max(state.tail.base.op, min(state.durable_op, job.base.op))
    state.durable[state.slot] = OpNumber(state.tail.first_not_durable(kept_op) - 1)
    state.sync_head_from_tail()
    epoch_end.rescan_tail(state)
    state.unwritten_op = state.head_op + 1
    job.is_installed = True
    if job.view != state.view:
        state.job = None
    save(state, ready)


def on_promised(state: ReplicaState, now_ns: int, ready: Ready) -> bool:
    """Begin the view once its log is installed and its log view saved.

    Return whether it began (V-7).
    """
    job = state.job
    if (
        state.status is not ReplicaStatus.VIEW_CHANGE
        or job is None
        or not job.is_installed  # The save was requested before the install finished.
        or not is_log_view_saved(state)
        or state.log_view != state.view
    ):
        return False
    state.job = None
    state.status = ReplicaStatus.NORMAL
    state.changes.clear()
    state.undecided = state.given_up = None
    state.non_voters = ()
    ready.has_new_role = True
    commit_op = min(job.commit.op, state.head_op)
    if commit_op > state.commit_op:
        set_commit(state, commit_op)
    if state.is_primary:
        _become_primary(state, now_ns, ready)
    else:
        state.heard_ns[state.primary] = now_ns
        acknowledge(state, ready)
    pump(state, ready)
    return True


def _become_primary(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    # An ack of an earlier view may be for batches that this view has replaced (V-8).
    state.durable = {state.slot: state.durable_op}
    state.heard_ns.clear()
    state.lags_ns.clear()  # The previous primary's timeout applies until backups reply.
    state.view_since_ns = now_ns
    state.barrier_op = state.head_op
    decide(state)  # In a group of one, no ack will arrive to trigger the commit.
    quorum_checkpoints.count_reports(state)  # Nor will a checkpoint report.
    send_start_view(state, state.others, ready)


# ---------------------------------------------------------------- StartView


def send_start_view(state: ReplicaState, slots: Iterable[int], ready: Ready) -> None:
    """Send StartView to `slots`. It identifies every batch that may be uncommitted on a backup."""
    assert state.is_normal
    assert state.is_primary
    assert is_log_view_saved(state)
    window_op = state.head_op - state.limits.window_batches
    base_op = max(state.tail.base.op, min(state.commit_op, window_op))
    # The links need hashes, so they start after the last gap. A primary's gaps are all committed.
    base_op = max([base_op, *(entry.op + 1 for entry in state.tail.damaged() if not entry.hash)])
    message = StartView(
        epoch=state.epoch,
        view=state.view,
        start=state.vouch,
        commit=state.commit,
        base=state.tail.id_at(base_op),
        links=tuple(entry.held() for entry in state.tail.after(base_op)),
    )
    ready.messages += [(slot, message) for slot in slots]


def on_get_view(state: ReplicaState, slot: int, message: GetView, ready: Ready) -> None:
    """On the primary, answer GetView with StartView."""
    if state.is_normal and state.is_primary and message.view <= state.view:
        send_start_view(state, [slot], ready)


def request_view(state: ReplicaState, slot: int, view: int, ready: Ready) -> None:
    """Ask a primary for its view's log.

    Only this message may carry a view that is not saved (G-1).
    """
    question = GetView(epoch=state.epoch, view=view)
    ready.messages.append((slot, question))


def on_start_view(
    state: ReplicaState, slot: int, message: StartView, now_ns: int, ready: Ready
) -> None:
    """Start installing the log that the primary of the current view has sent (V-10)."""
    if message.view != state.view or state.status is not ReplicaStatus.VIEW_CHANGE:
        return
    if state.job is not None:
        return  # A duplicate: the first StartView is being installed.
    ids = [message.base, *(BatchId(link.op, link.hash) for link in message.links)]
    if ids[-1].op < state.commit_op:
        raise Diverged(state.commit_op, "the new view's log lacks a batch that is committed here")
    has_gap = 0 < gaps.first_undecided_op(state) < ids[0].op
    if has_gap or (ids[0].op > state.commit_op and not state.tail.holds(ids[0])):
        undecided = [link for link in ids if link.op > message.commit.op]
        log_stage.begin(state, undecided, message.commit, message.start)
        return
    for link in ids:
        mine = state.tail.hash_at(link.op)
        if link.op <= state.commit_op and mine is not None and mine != link.hash:
            raise Diverged(link.op, "the new view's log differs from a batch committed here")
    held = [state.tail.id_at(op) for op in range(state.commit_op + 1, ids[0].op)]
    links = held + [link for link in ids if link.op > state.commit_op]
    begin(state, links, message.commit, message.start, now_ns, ready)
