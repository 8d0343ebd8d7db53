"""Learners: who is to be a member takes the log first, and counts for nothing (M-8).

    wish ──> guests hear what members hear ──PrepareOk──> near enough ──> the epoch may end

Source: learners of etcd and openraft. We differ: an ack of a learner is kept apart from those of
members from the moment it arrives, so that no sum can hold both.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.vr.table import Table

if TYPE_CHECKING:
    from fusee.log.superblock import Member
    from fusee.vr.messages import PrepareOk
    from fusee.vr.state import ReplicaState


class Wish(msgspec.Struct):
    """A table that an operator wants. It ends with the view of the primary that was asked."""

    members: tuple[Member, ...]
    format_level: int
    durable: dict[int, int]
    """How far each learner holds the log of this view, by its number as a guest."""
    heard_ns: dict[int, int]


def wish(state: ReplicaState, members: tuple[Member, ...], level: int) -> bool:
    """Let the primary prepare for another table; False while it is to have a third (M-11)."""
    assert state.is_normal
    assert state.is_primary
    level = max(level, state.table.format_level)
    if state.wish is not None:
        return state.wish.members == members and state.wish.format_level == level
    if state.ending is not None:
        return False
    state.is_steady = False
    state.guests = Table(members=members).without(state.table)
    state.wish = Wish(members, level, {guest.slot: -1 for guest in state.guests}, {})
    return True


def forgo(state: ReplicaState, members: tuple[Member, ...]) -> None:
    """Nobody waits for these members any more (M-12). What is ordered is decided all the same."""
    if state.wish is not None and state.wish.members == members and state.ending is None:
        state.wish, state.guests = None, ()


def on_learned(state: ReplicaState, guest: int, message: PrepareOk, now_ns: int) -> None:
    """A learner's disk holds our log up to some op."""
    if state.wish is not None and guest in state.wish.durable:
        state.wish.durable[guest] = message.durable.op
        state.wish.heard_ns[guest] = now_ns


def are_near(state: ReplicaState, now_ns: int) -> bool:
    """Whether all learners answer, and miss no more than what may be undecided (M-1)."""
    assert state.wish is not None
    near_op = state.head_op - state.limits.window_batches
    return all(
        durable_op >= max(near_op, 0) and now_ns - state.wish.heard_ns[guest] <= state.silence_ns
        for guest, durable_op in state.wish.durable.items()
    )
