"""The view change: enter a view, report the local log, and let the new primary select a log.

    enter(v): status VIEW_CHANGE, v on disk --DoViewChange--> all members of the epoch
    primary(v), with a quorum of them: choose -> install the log -> lead

A replica never truncates its log just because it learns of a later view (V-4). It keeps and reports
the old log until a bracket with the complete new one is durable.

Paper: Liskov and Cowling, VR Revisited (2012), section 4.2.
"""

from collections.abc import Mapping

from fusee.base.ids import View
from fusee.vr import backoff, clocks, gaps, hangs, log_install, log_stage, rollback_detection
from fusee.vr.commit import set_commit
from fusee.vr.log_selection import SelectedLog, UndecidedBatch, choose, reported_state
from fusee.vr.messages import NOTHING, DoViewChange, Hang
from fusee.vr.promises import is_log_view_saved, save
from fusee.vr.state import ReplicaState, ReplicaStatus
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import Ready


def enter(state: ReplicaState, view: int, now_ns: int, ready: Ready) -> None:
    """Start a view change to `view`. Messages carry the new view only once it is durable (G-1)."""
    assert view > state.view, "views only grow (J3)"
    state.views_failed += 1
    if state.status is ReplicaStatus.NORMAL:
        state.views_failed = 0
        ready.has_new_role = True
        rollback_detection.record_acks(state)
        if state.is_primary and backoff.on_deposed(state, now_ns):
            rollback_detection.remind(state, state.others, ready)
    state.acked = ()
    state.view = View(view)
    state.status = ReplicaStatus.VIEW_CHANGE
    state.view_since_ns = now_ns
    state.is_abdicated = state.has_lost_right = False
    state.reads.clear()
    state.leaving.clear()
    state.suspect_until_ns = 0
    state.changes.clear()
    state.clocks_us.clear()
    state.ready_to_lead.clear()
    state.unfit.clear()
    state.drained.clear()
    state.missing_code_counts.clear()
    state.deploy_ranks.clear()
    state.reaches.clear()
    state.reporting.restart()
    state.early.clear()
    state.echo_ns = 0  # It was a time on the previous primary's clock.
    if state.pending_table is not None:
        state.pending_table, state.non_voters = None, ()
    if state.job is not None and not state.job.is_under_way:
        state.job = None
    save(state, ready)


def may_report(state: ReplicaState) -> bool:
    """Return whether a DoViewChange may be sent: the views are saved and the log is at rest (G-2).

    A write or an install in progress must end first, or it would change the reported log (V-3).
    """
    return (
        state.status is ReplicaStatus.VIEW_CHANGE
        and state.has_vote
        and state.job is None
        and state.writing is None
        and not state.rewriting
        and is_log_view_saved(state)
    )


def report(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Send DoViewChange to all peers, and handle it locally as well (V-6)."""
    if not may_report(state):
        return
    state.reported_view = state.view
    start = state.table.start
    if start.op > state.commit_op and state.tail.holds(start):
        set_commit(state, start.op)
    change = _make_report(state, clocks.wall_clock_us(state, now_ns), hangs.recent(state, now_ns))
    ready.messages += [(slot, change) for slot in state.listeners]
    on_do_view_change(state, state.slot, change, now_ns, ready)


def _make_report(state: ReplicaState, clock_us: int, hang: Hang | None) -> DoViewChange:
    """Return this replica's DoViewChange, which describes its log above the commit position."""
    remembered = tuple(state.remembered.values())
    if state.log_view < state.table.view:
        return DoViewChange(
            epoch=state.epoch,
            view=state.view,
            log_view=0,
            vouch=NOTHING,
            commit=state.commit,
            head_op=state.commit_op,
            unknown_op=0,
            unknown_op_max=0,
            suffix=(),
            remembered=remembered,
            clock_us=clock_us,
            hang=hang,
        )
    unknown = state.unknown  # A replica abstains on its uncertain ops, but takes part (V-9).
    head_op: int = state.head_op
    unknown_op, unknown_op_max = (unknown.op, state.unknown_op_max) if unknown else (0, 0)
    if gap_op := gaps.first_undecided_op(state):
        # Report the log up to the gap, and abstain on the rest until the gap is filled (H-10).
        unknown_op, unknown_op_max = min(unknown_op or gap_op, gap_op), max(unknown_op_max, head_op)
        head_op = gap_op - 1
    entries = state.tail.after(state.commit_op)[: head_op - state.commit_op]
    return DoViewChange(
        epoch=state.epoch,
        view=state.view,
        log_view=state.log_view,
        vouch=state.vouch,
        commit=state.commit,
        head_op=head_op,
        unknown_op=unknown_op,
        unknown_op_max=unknown_op_max,
        suffix=tuple(entry.held() for entry in entries),
        remembered=remembered,
        clock_us=clock_us,
        hang=hang,
    )


def on_do_view_change(
    state: ReplicaState, slot: int, message: DoViewChange, now_ns: int, ready: Ready
) -> None:
    """Handle a member's DoViewChange: enter its view if that is later, and count it on the primary.

    The message proves that f + 1 members left the previous view, or that its primary restarted
    (V-2).
    """
    rollback_detection.on_report(state, slot, message)
    if message.log_view > state.newest_reported_log_view:
        # That view may have begun after the operator abandoned a batch, and may have a different
        # batch at the same op (V-14).
        state.newest_reported_log_view, state.given_up = message.log_view, None
    hangs.adopt(state, message.hang, now_ns)
    if message.view > state.view:
        enter(state, message.view, now_ns, ready)
    if message.view != state.view or not state.is_primary:
        return
    if state.is_normal:
        log_install.send_start_view(state, [slot], ready)
        return
    if is_log_view_saved(state) and (state.job is None or not state.job.is_submitted):
        state.changes[slot] = message  # A member's newest report replaces its earlier one.
        clocks.on_report(state, slot, message.clock_us, now_ns)
        try_choose(state, now_ns, ready)


def try_choose(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Select the log of this view and start installing it, if a quorum has reported."""
    if len(state.changes) < state.quorum or state.slot not in state.changes:
        return
    if state.job is not None and state.job.is_submitted:
        return
    believed = rollback_detection.trusted_reports(state)
    if len(believed) < state.quorum:
        rollback_detection.remind(state, state.changes.keys() - believed.keys(), ready)
        return
    start, given_up = state.table.start, state.given_up
    choice = choose(state.commit, believed, state.quorum, start, given_up)
    if isinstance(choice, UndecidedBatch):
        state.undecided = choice
        state.opinions = {s: reported_state(report, choice.op) for s, report in believed.items()}
    if isinstance(choice, SelectedLog) and choice.is_far:
        view = _next_up_to_date_view(state, believed, choice.commit)
        if view is not None:
            enter(state, view, now_ns, ready)
        else:
            log_stage.begin(state, choice.links, choice.commit, None)
    elif isinstance(choice, SelectedLog):
        log_install.begin(state, choice.links, choice.commit, None, now_ns, ready)


def _next_up_to_date_view(
    state: ReplicaState, believed: Mapping[int, DoViewChange], commit: BatchId
) -> int | None:
    """Return a later view whose primary is up to date, if this replica is far behind (V-15).

    Return None if the up-to-date members are not a quorum by themselves. Nothing could then commit
    before this replica has caught up anyway.
    """
    near_op = commit.op - state.limits.window_batches
    near = [slot for slot, report in believed.items() if report.commit.op >= near_op]
    if state.slot in near or len(near) < state.quorum:
        return None
    return state.view + min((slot - state.view) % state.member_count for slot in near)


def continue_view_change(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Continue a view change that may have been waiting for a write, an install or a save."""
    if state.status is not ReplicaStatus.VIEW_CHANGE:
        return
    if state.job is not None:
        log_install.continue_install(state, now_ns, ready)
    elif state.reported_view != state.view:
        report(state, now_ns, ready)
