"""Checkpoints of the run store as the group sees them, and the log that they let go of.

    mark in the log ─> each store comes to it ─Made─> superblock ─PrepareOk─> f + 1 members have it
                                                          │                        │
                                                          └── the log below the one before goes

A checkpoint is made at the same batch everywhere and has the same content id (C-1). Reports are
of what a superblock names, so nobody counts who is only about to have it (C-5), and they belong
to a view, like acks: they come again with every heartbeat.

Source: VR Revisited (2012), section 5.1, and TigerBeetle's checkpoint ids. We differ: what is
compared is the content, not the bytes of files.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.ids import OpNumber
from fusee.log.superblock import Checkpoint
from fusee.vr import writing
from fusee.vr.choice import Diverged
from fusee.vr.deciding import set_commit
from fusee.vr.fetching import Fetch
from fusee.vr.promises import may_vouch
from fusee.vr.quorum import quorum_op
from fusee.vr.ready import Keep
from fusee.vr.store_duties import Distrust, Use

if TYPE_CHECKING:
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


class Checkpoints(msgspec.Struct):
    """What one replica knows of checkpoints, its own and those of others."""

    own: Checkpoint = Checkpoint()
    """The newest one, which the superblock names."""
    before: Checkpoint = Checkpoint()
    """The one before it. The log is kept from there on: a member that is late needs no chunks."""
    made: Checkpoint = Checkpoint()
    """The newest one that the store has made; the superblock is told when it may be."""
    keeping: Keep | None = None
    """What is on its way to the superblock."""
    floor_op: int = 0
    """Of what is above the log has let go of nothing."""
    is_awaited: bool = False
    """Since the last mark somebody has asked for batches that memory has let go of, ..."""
    was_awaited: bool = False
    """... or before that, since the last mark but one."""
    has_more: bool = False
    """The log was kept longer for that."""
    settled_op: int = 0
    """f + 1 members have a checkpoint of this op or of a later one."""
    agreed: Checkpoint = Checkpoint()
    """One that a quorum has named alike."""
    disputed_op: int = 0
    """There stores were seen to differ, and no quorum has agreed there or later; else 0."""
    is_distrusted: bool = False
    """The own store has held something else than that, and is given to nobody (C-18)."""
    reported: dict[int, Checkpoint] = {}
    reported_view: int = 0
    """The view in which those reports came."""
    covers: bool = False
    """`own` came from others, and holds what is missing or damaged in the own log."""
    ruined_op: int | None = None
    """The own store is damaged, and is to be another member's (C-17); by this op it is known."""
    found_op: int = 0
    """So far the log may have reached in an earlier life, and the store with it."""
    fetch: Fetch | None = None
    """The checkpoint of another member, on its way here."""

    @staticmethod
    def recovered(named: Checkpoint, base_op: int) -> Checkpoints:
        """Return what a replica knows when it comes back: what its superblock names (C-13)."""
        return Checkpoints(own=named, before=named, made=named, floor_op=base_op)

    def agree(self, agreed: Checkpoint) -> None:
        """A quorum has named a checkpoint alike, which ends the disputes up to there (C-18)."""
        self.agreed = agreed
        if agreed.op >= self.disputed_op:
            self.disputed_op = 0


def on_made(state: ReplicaState, checkpoint: Checkpoint) -> None:
    """The store has come to a mark."""
    known = state.checkpoints
    reach_op = max(state.whole_op, known.found_op)
    assert checkpoint.op <= reach_op, "the store is ahead of the log (C-2)"
    if checkpoint.op > known.made.op:
        known.made = checkpoint
        known.was_awaited, known.is_awaited = known.is_awaited, False


def keep(state: ReplicaState, ready: Ready) -> None:
    """Have the newest checkpoint named by the superblock, and the log before it let go of.

    C-12: not while the log may be replaced, or the superblock does not know whose it is.
    """
    known = state.checkpoints
    if known.keeping is not None or not (state.is_normal and may_vouch(state)):
        return
    if known.made.op > state.commit_op and state.tail.holds(known.made.at):
        # C-14: after a restart only the store may know that, and no quorum is there to say it.
        set_commit(state, known.made.op)
    is_new = known.own.op < known.made.op <= state.whole_op
    checkpoint, before = (known.made, known.own) if is_new else (known.own, known.before)
    # C-4: what goes is in the stores of f + 1 members, and this one has a later checkpoint.
    floor_op = max(known.floor_op, min(before.op, known.settled_op))
    if known.ruined_op is not None:
        floor_op = known.floor_op  # The store that takes its place may be an older one.
    # On a full disk nothing new is ordered, and there may be no mark for long.
    if is_new or floor_op > known.floor_op or (known.has_more and state.is_full):
        # C-16: who is late needs what follows the checkpoint that it takes.
        is_awaited = (known.is_awaited or known.was_awaited) and not state.is_full
        known.keeping = ready.keep = Keep(checkpoint, floor_op, is_awaited=is_awaited)


def on_kept(state: ReplicaState, kept: Keep, ready: Ready) -> None:
    """The superblock names a checkpoint, and the log begins later."""
    known = state.checkpoints
    assert known.keeping == kept, "a checkpoint was kept that nobody asked for"
    known.keeping = None
    known.floor_op, known.has_more = kept.floor_op, kept.is_awaited
    if kept.checkpoint.op > known.own.op:
        known.before, known.own = known.own, kept.checkpoint
        settle(state)
    if kept.is_fetched:
        known.fetch, known.made = None, kept.checkpoint
        known.covers = True
        state.head_ts_us = max(state.head_ts_us, kept.checkpoint.ts_us)  # It may be the head.
        known.is_distrusted = False
        if known.ruined_op is not None:
            known.own = known.before = kept.checkpoint
            known.ruined_op = None
        ready.store.append(Use(kept.checkpoint))


def cover(state: ReplicaState) -> bool:
    """Miss nothing any more that a fetched checkpoint holds; return whether that is news.

    While the log is being replaced it stays as it was told.
    """
    known = state.checkpoints
    if not (known.covers and state.is_normal):
        return False
    known.covers = False
    checkpoint = known.own
    state.tail.cover(checkpoint.at)
    state.rewriting = {op for op in state.rewriting if op > checkpoint.op}
    if checkpoint.op > state.durable_op:
        state.durable[state.slot] = OpNumber(checkpoint.op)
        writing.advance(state)
    if checkpoint.op > state.commit_op:
        set_commit(state, checkpoint.op)
    return True


def on_installed(state: ReplicaState, checkpoint: Checkpoint, ready: Ready) -> None:
    """The log begins behind a checkpoint that came from others, and the store is that one."""
    known = state.checkpoints
    known.own = known.before = known.made = checkpoint
    known.floor_op = checkpoint.op
    known.fetch = known.ruined_op = None
    known.is_distrusted = False
    state.head_ts_us = max(state.head_ts_us, checkpoint.ts_us)
    ready.store.append(Use(checkpoint))


# ---------------------------------------------------------------- what members report


def on_report(state: ReplicaState, slot: int, reported: Checkpoint) -> None:
    """A member's superblock names a checkpoint. The primary compares, and counts (C-1, C-4)."""
    known = _known_in_view(state)
    if known.reported.get(slot) == reported:
        return
    known.reported[slot] = reported
    settle(state)


def settle(state: ReplicaState) -> None:
    """Count who has which checkpoint; the others hear of it with the next heartbeat."""
    known = _known_in_view(state)
    named = [known.own, *known.reported.values()]
    held: list[OpNumber] = []
    for one in named:
        alike, there = named.count(one), sum(other.op == one.op for other in named)
        if alike >= state.quorum:
            known.agree(one)
        if alike >= state.quorum or alike == there:  # What is disputed lets no log go.
            held.append(OpNumber(one.op))
        elif one.op > known.agreed.op:
            known.disputed_op = max(known.disputed_op, one.op)
    if not held and len(named) == state.member_count and len({one.op for one in named}) == 1:
        raise Diverged(known.own.op, "no quorum of run stores holds the same")
    known.settled_op = max(known.settled_op, quorum_op(held, state.quorum))


def give_in(state: ReplicaState, ready: Ready) -> None:
    """Have the own store replaced if a quorum holds something else at the same mark (C-18)."""
    known = state.checkpoints
    if known.own.op == known.agreed.op and known.own != known.agreed and not known.is_distrusted:
        known.is_distrusted = True
        ready.store.append(Distrust(known.own))


def _known_in_view(state: ReplicaState) -> Checkpoints:
    """Forget reports of an earlier view: a slot may be somebody else's by now (M-10)."""
    known = state.checkpoints
    if known.reported_view != state.view:
        known.reported, known.reported_view = {}, state.view
    return known
