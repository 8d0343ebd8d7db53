"""Learners: future members that copy the log before they join, and have no vote (M-8).

    request ──> learners get what backups get ──PrepareOk──> caught up ──> the epoch may end

Source: learners in etcd and openraft. A learner's acks are stored apart from those of members from
the moment they arrive, so they can never count towards a quorum.

Some changes wait for members in the same way: the three that stay when the group shrinks, and those
that get a new address (M-13).
"""

from __future__ import annotations

import msgspec

from fusee.vr.reconfig.members import MemberTable
lazy from fusee.log.superblock import Member
lazy from fusee.vr.messages import PrepareOk
lazy from fusee.vr.state import ReplicaState


class PendingTable(msgspec.Struct):
    """A reconfiguration that an operator has requested. It lapses when the primary's view ends."""

    members: tuple[Member, ...]
    format_level: int
    durable: dict[int, int]
    """The durable op of each learner in this view, by non-voter number."""
    heard_ns: dict[int, int]
    awaited: tuple[int, ...] = ()
    """The current slots of the backups that must be up to date before the epoch ends (M-13)."""


def request_members(state: ReplicaState, members: tuple[Member, ...], level: int) -> bool:
    """Start a reconfiguration on the primary. Return False if another one is in progress (M-11)."""
    assert state.is_normal
    assert state.is_primary
    level = max(level, state.table.format_level)
    if state.pending_table is not None:
        return state.pending_table.members == members and state.pending_table.format_level == level
    if state.ending is not None:
        return False
    state.is_steady = False
    state.non_voters = MemberTable(members=members).without(state.table)
    durable = {non_voter.slot: -1 for non_voter in state.non_voters}
    state.pending_table = PendingTable(members, level, durable, {}, _awaited(state, members))
    return True


def _awaited(state: ReplicaState, members: tuple[Member, ...]) -> tuple[int, ...]:
    """Return the slots of the backups that stay in a smaller group, or whose rows change."""
    is_smaller = len(members) < state.member_count
    needed = {row.incarnation for row in members if is_smaller or row not in state.table.members}
    return tuple(slot for slot in state.others if state.table.members[slot].incarnation in needed)


def withdraw_members(state: ReplicaState, members: tuple[Member, ...]) -> None:
    """Cancel the request for `members`, unless its batch has been appended already (M-12)."""
    if (
        state.pending_table is not None
        and state.pending_table.members == members
        and state.ending is None
    ):
        state.pending_table, state.non_voters = None, ()


def on_learner_ack(state: ReplicaState, non_voter: int, message: PrepareOk, now_ns: int) -> None:
    """Record a learner's durable position."""
    if state.pending_table is not None and non_voter in state.pending_table.durable:
        state.pending_table.durable[non_voter] = message.durable.op
        state.pending_table.heard_ns[non_voter] = now_ns


def are_caught_up(state: ReplicaState, now_ns: int) -> bool:
    """Return whether every learner and awaited member replies, and is near the head (M-1)."""
    assert state.pending_table is not None
    if late_members(state, now_ns):
        return False
    near_op = state.head_op - state.limits.window_batches
    return all(
        durable_op >= max(near_op, 0)
        and now_ns - state.pending_table.heard_ns[non_voter] <= state.silence_ns
        for non_voter, durable_op in state.pending_table.durable.items()
    )


def late_members(state: ReplicaState, now_ns: int) -> list[int]:
    """Return the slots of the awaited members that are silent or over a window behind (M-13)."""
    near_op = state.head_op - state.limits.window_batches
    return [
        slot
        for slot in (state.pending_table.awaited if state.pending_table is not None else ())
        if slot not in state.heard_ns
        or now_ns - state.heard_ns[slot] > state.silence_ns
        or state.durable.get(slot, 0) < near_op
    ]
