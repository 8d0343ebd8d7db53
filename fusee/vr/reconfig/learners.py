"""Learners: future members that copy the log before they join, and have no vote (M-8).

    request ──> learners get what backups get ──PrepareOk──> caught up ──> the epoch may end

Source: learners in etcd and openraft. A learner's acks are stored apart from those of members from
the moment they arrive, so they can never count towards a quorum.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.vr.reconfig.members import MemberTable

if TYPE_CHECKING:
    from fusee.log.superblock import Member
    from fusee.vr.messages import PrepareOk
    from fusee.vr.state import ReplicaState


class PendingTable(msgspec.Struct):
    """A reconfiguration that an operator has requested. It lapses when the primary's view ends."""

    members: tuple[Member, ...]
    format_level: int
    durable: dict[int, int]
    """The durable op of each learner in this view, by guest number."""
    heard_ns: dict[int, int]


def wish(state: ReplicaState, members: tuple[Member, ...], level: int) -> bool:
    """Start a reconfiguration on the primary. Return False if another one is in progress (M-11)."""
    assert state.is_normal
    assert state.is_primary
    level = max(level, state.table.format_level)
    if state.wish is not None:
        return state.wish.members == members and state.wish.format_level == level
    if state.ending is not None:
        return False
    state.is_steady = False
    state.guests = MemberTable(members=members).without(state.table)
    state.wish = PendingTable(members, level, {guest.slot: -1 for guest in state.guests}, {})
    return True


def forgo(state: ReplicaState, members: tuple[Member, ...]) -> None:
    """Cancel the request for `members`, unless its batch has been appended already (M-12)."""
    if state.wish is not None and state.wish.members == members and state.ending is None:
        state.wish, state.guests = None, ()


def on_learner_ack(state: ReplicaState, guest: int, message: PrepareOk, now_ns: int) -> None:
    """Record a learner's durable position."""
    if state.wish is not None and guest in state.wish.durable:
        state.wish.durable[guest] = message.durable.op
        state.wish.heard_ns[guest] = now_ns


def are_caught_up(state: ReplicaState, now_ns: int) -> bool:
    """Return whether every learner replies and is at most one window behind the head (M-1)."""
    assert state.wish is not None
    near_op = state.head_op - state.limits.window_batches
    return all(
        durable_op >= max(near_op, 0) and now_ns - state.wish.heard_ns[guest] <= state.silence_ns
        for guest, durable_op in state.wish.durable.items()
    )
