"""Reconfiguration: move the group from one member table, or epoch, to the next (M-1 to M-15).

    learners catch up ──> the primary appends the last batch of the epoch (M-2)
    a quorum of the old members commits it ──> the new table is saved ──> view change (M-3)

There is no joint quorum: the new epoch starts only after the old members have committed all of the
old one. A replica that missed the change learns the new table from any peer that has it (M-5).

Paper: Liskov and Cowling, VR Revisited (2012), section 7. Unlike in the paper, view numbers keep
growing across epochs, and a new member copies the log before it enters the table. Model:
tla/Membership.tla.
"""

from msgspec.structs import replace

from fusee.base.errors import DirectoryRefused
from fusee.base.ids import Epoch
from fusee.log.batch import Batch, BatchKind
from fusee.vr import announcements, normal, rollback_detection, view_change
from fusee.vr.batch_requests import may_ask
from fusee.vr.messages import AnyMessage, EpochBegun, GetView, Prepare
from fusee.vr.promises import is_view_saved
from fusee.vr.quorum import quorum_size
from fusee.vr.reconfig import learners
from fusee.vr.reconfig.members import MemberTable, sections_of
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState


def may_end(state: ReplicaState, now_ns: int) -> bool:
    """Return whether the primary may append the batch that ends the epoch (M-1)."""
    return (
        state.pending_table is not None
        and normal.can_propose(state)
        and state.commit_op >= state.barrier_op
        and learners.are_caught_up(state, now_ns)
        and _can_all_read(state, state.pending_table.format_level)
    )


def _can_all_read(state: ReplicaState, level: int) -> bool:
    """Return whether the group is at `level` already, or every member has announced it (K-4)."""
    return level == state.table.format_level or not announcements.slots_unready_for(state, level)


def end(state: ReplicaState, now_us: int, ready: Ready) -> Batch:
    """Propose the last batch of the epoch, which holds the requested member table."""
    assert state.pending_table is not None
    sections = sections_of(state.pending_table.members, state.pending_table.format_level)
    return normal.propose(state, sections, now_us, ready, BatchKind.EPOCH)


def begin_if_committed(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Begin the next epoch if the batch that ends this one is committed (M-9).

    Until then the primary keeps leading, even if the next table removes it (M-7).
    """
    ending = state.ending
    if ending is not None and state.commit_op >= ending.start.op:
        _begin(state, ending, _next_view(state, ending), now_ns, ready)


def _next_view(state: ReplicaState, table: MemberTable) -> int:
    """Return the first view of the new epoch: the next one that the current primary leads, if any.

    Every replica computes the same view (M-3).
    """
    count = len(table.members)
    leader = state.table.members[state.primary].incarnation
    views = range(state.view + 1, state.view + 1 + count)
    return next(
        (view for view in views if table.members[view % count].incarnation == leader), views[0]
    )


def _begin(state: ReplicaState, table: MemberTable, view: int, now_ns: int, ready: Ready) -> None:
    """Switch to `table` and enter `view`.

    Messages that reveal them wait until they are saved (G-1).
    """
    if table.format_level > state.readable_level:
        raise DirectoryRefused(
            f"the group has committed format level {table.format_level}, and this release reads"
            f" up to level {state.readable_level}. Upgrade Fusee on this replica"
        )
    rollback_detection.record_acks(state)
    durable_op = state.durable_op
    level = max(table.format_level, state.table.format_level)
    before, state.table = state.table, replace(table, view=view, format_level=level)
    rollback_detection.forget_others(state)
    announcements.limit_right_to_act(state)
    state.epoch = Epoch(table.epoch)
    state.member_count = len(table.members)
    state.quorum = quorum_size(state.member_count)
    state.slot = table.place_of(state.incarnation, state.slot)
    state.durable = {state.slot: durable_op}  # No call since `slot`: other threads read both.
    state.was_member |= state.has_vote
    state.heard_ns.clear()
    state.lags_ns.clear()
    state.newest_reported_log_view, state.given_up = 0, None
    state.ending = None
    view_change.enter(state, view, now_ns, ready)
    # Keep the former members as non-voters: they may hold batches that the new ones lack (M-6).
    state.non_voters = before.without(state.table)


def on_other_epoch(
    state: ReplicaState, slot: int, message: AnyMessage, now_ns: int, ready: Ready
) -> None:
    """Handle a message of another epoch: send the newer table to a peer, or learn it from one.

    The content of the message is otherwise ignored (M-5).
    """
    if message.epoch < state.epoch:
        table = state.table
        if table.start.op and is_view_saved(state):
            begun = EpochBegun(
                state.epoch, state.view, table.members, table.start, table.format_level
            )
            ready.messages.append((slot, begun))
    elif isinstance(message, EpochBegun):
        table = MemberTable(message.epoch, message.members, message.start, 0, message.format_level)
        _begin(state, table, max(message.view, state.view + 1), now_ns, ready)
    elif not isinstance(message, Prepare) or may_ask(state, now_ns):
        # Only Prepare is rate-limited here. A replica that is still fetching the log of its own
        # epoch uses up the retry interval and would otherwise never ask.
        ready.messages.append((slot, GetView(epoch=state.epoch, view=state.view)))
