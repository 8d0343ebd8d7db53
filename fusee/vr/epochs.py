"""From one table of members to the next (M-1 to M-11).

    near learners ──> the batch that ends the epoch, the last one of it (M-2)
    decided by a quorum of the old members ──> the new table, durable ──> a view change (M-3)

There is no joint quorum: nothing of the new epoch exists before the old members have decided all
of the old one. Who was away hears of the new table from anybody who has it (M-5).

Paper: Liskov and Cowling, VR Revisited (2012), section 7. We differ: views count on, and a new
member is in the log's hands before the table names it. Model: tla/Membership.tla.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.base.errors import DirectoryRefused
from fusee.base.ids import Epoch
from fusee.log.batch import BatchKind
from fusee.vr import announcements, learning, normal, remembering, view_change
from fusee.vr.asking import may_ask
from fusee.vr.messages import EpochBegun, GetView, Prepare
from fusee.vr.promises import may_speak
from fusee.vr.quorum import quorum_size
from fusee.vr.table import Table, sections_of

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.vr.messages import AnyMessage
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def may_end(state: ReplicaState, now_ns: int) -> bool:
    """Whether the primary may order the batch that ends the epoch (M-1)."""
    return (
        state.wish is not None
        and normal.can_propose(state)
        and state.commit_op >= state.barrier_op
        and learning.are_near(state, now_ns)
        and _can_all_read(state, state.wish.format_level)
    )


def _can_all_read(state: ReplicaState, level: int) -> bool:
    """Whether a level is the group's already, or every member has announced it (K-4)."""
    return level == state.table.format_level or not announcements.slots_unready_for(state, level)


def end(state: ReplicaState, now_us: int, ready: Ready) -> Batch:
    """Order the last batch of the epoch."""
    assert state.wish is not None
    sections = sections_of(state.wish.members, state.wish.format_level)
    return normal.propose(state, sections, now_us, ready, BatchKind.EPOCH)


def turn(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Begin the next epoch if the batch that ends this one is decided (M-9).

    Until then its primary leads, and may be one whom the next table has no more (M-7).
    """
    ending = state.ending
    if ending is not None and state.commit_op >= ending.start.op:
        _begin(state, ending, _next_view(state, ending), now_ns, ready)


def _next_view(state: ReplicaState, table: Table) -> int:
    """Return the next view that the present primary leads, so that all enter the same (M-3)."""
    count = len(table.members)
    leader = state.table.members[state.primary].incarnation
    views = range(state.view + 1, state.view + 1 + count)
    return next(
        (view for view in views if table.members[view % count].incarnation == leader), views[0]
    )


def _begin(state: ReplicaState, table: Table, view: int, now_ns: int, ready: Ready) -> None:
    """Go by another table. Nothing that shows it leaves before it is durable (G-1)."""
    if table.format_level > state.readable_level:
        raise DirectoryRefused(
            f"the group has committed format level {table.format_level}, and this release reads"
            f" up to level {state.readable_level}. Upgrade Fusee on this replica"
        )
    remembering.gather(state)
    durable_op = state.durable_op
    level = max(table.format_level, state.table.format_level)
    before, state.table = state.table, replace(table, view=view, format_level=level)
    remembering.forget_others(state)
    announcements.limit_right_to_act(state)
    state.epoch = Epoch(table.epoch)
    state.member_count = len(table.members)
    state.quorum = quorum_size(state.member_count)
    state.slot = table.place_of(state.incarnation, state.slot)
    state.durable = {state.slot: durable_op}  # No call in between: other threads read `durable_op`.
    state.was_member |= state.has_vote
    state.heard_ns.clear()
    state.lags_ns.clear()
    state.heard_log_view, state.given_up = 0, None
    state.ending = None
    view_change.enter(state, view, now_ns, ready)
    # M-6: they may have what a quorum of the new members still misses.
    state.guests = before.without(state.table)


def on_other_epoch(
    state: ReplicaState, slot: int, message: AnyMessage, now_ns: int, ready: Ready
) -> None:
    """M-5: who is behind is told so, and nothing else it says counts."""
    if message.epoch < state.epoch:
        table = state.table
        if table.start.op and may_speak(state):
            begun = EpochBegun(
                state.epoch, state.view, table.members, table.start, table.format_level
            )
            ready.messages.append((slot, begun))
    elif isinstance(message, EpochBegun):
        table = Table(message.epoch, message.members, message.start, 0, message.format_level)
        _begin(state, table, max(message.view, state.view + 1), now_ns, ready)
    elif not isinstance(message, Prepare) or may_ask(state, now_ns):
        # Who still fetches a log of its own epoch uses up every turn to ask.
        ready.messages.append((slot, GetView(epoch=state.epoch, view=state.view)))
