"""Track the run store checkpoints of all replicas, and decide how much of the log to trim.

    mark in the log ─> each store reaches it ─Made─> superblock ─PrepareOk─> f + 1 replicas have it
                                                         │                          │
                                                         └─ trim to the previous one ┘

Every replica makes a checkpoint at the same batch and gets the same content id (C-1). A replica
reports only the checkpoint in its superblock, so one that is still being written or downloaded
never counts (C-5). Like acks, reports are valid for one view. Every heartbeat reply repeats them.

Source: VR Revisited (2012), section 5.1, and TigerBeetle's checkpoint ids. Unlike there, replicas
compare the content of their stores, not the bytes of files.
"""

import msgspec

from fusee.base.ids import OpNumber
from fusee.log.superblock import Checkpoint
from fusee.vr import log_write
from fusee.vr.checkpoint.fetch import CheckpointFetch
from fusee.vr.checkpoint.store_duties import MarkDamaged, Use
from fusee.vr.commit import set_commit
from fusee.vr.log_selection import Diverged
from fusee.vr.promises import is_log_view_saved
from fusee.vr.quorum import quorum_op
from fusee.vr.ready import Keep, Ready
lazy from fusee.vr.state import ReplicaState


class CheckpointState(msgspec.Struct):
    """One replica's knowledge of its own checkpoints and those of its peers."""

    own: Checkpoint = Checkpoint()
    """The newest checkpoint that is recorded in the superblock."""
    before: Checkpoint = Checkpoint()
    """The previous checkpoint.

    The log after it is kept, so a slightly late replica needs no transfer.
    """
    made: Checkpoint = Checkpoint()
    """The newest checkpoint that the store has made. It may not be in the superblock yet."""
    keeping: Keep | None = None
    """The `Keep` duty that is in progress."""
    floor_op: int = 0
    """No batch above this op has been trimmed."""
    is_awaited: bool = False
    """Whether a peer has, since the last mark, requested batches that are no longer in memory."""
    was_awaited: bool = False
    """The same for the interval between the last two marks."""
    has_more: bool = False
    """Whether the last trim kept extra log for such a peer."""
    settled_op: int = 0
    """At least f + 1 members have a checkpoint at this op or a later one."""
    agreed: Checkpoint = Checkpoint()
    """A checkpoint that a quorum has reported with the same content id."""
    disputed_op: int = 0
    """The op at which stores differed, if no quorum has agreed there or later; otherwise 0."""
    is_outvoted: bool = False
    """Whether the local store differed from `agreed`. It is then not offered to peers (C-18)."""
    reported: dict[int, Checkpoint] = {}
    reported_view: int = 0
    """The view in which the entries of `reported` arrived."""
    covers: bool = False
    """Whether `own` was just fetched and may cover missing or damaged batches of the local log."""
    damaged_store_op: int | None = None
    """The `store_op` of the local store if it is damaged and must be fetched again (C-17)."""
    recovered_op_max: int = 0
    """The highest op that the log, and so the store, may have reached before the last restart."""
    fetch: CheckpointFetch | None = None
    """The download of a peer's checkpoint, if one is in progress."""

    @staticmethod
    def recovered(named: Checkpoint, base_op: int) -> CheckpointState:
        """Return the state after a restart, based on the checkpoint in the superblock (C-13)."""
        return CheckpointState(own=named, before=named, made=named, floor_op=base_op)

    def agree(self, agreed: Checkpoint) -> None:
        """Record a checkpoint that a quorum agrees on. It ends any dispute up to its op (C-18)."""
        self.agreed = agreed
        if agreed.op >= self.disputed_op:
            self.disputed_op = 0


def on_made(state: ReplicaState, checkpoint: Checkpoint) -> None:
    """Record the checkpoint that the store has made at a mark."""
    known = state.checkpoints
    reach_op = max(state.whole_op, known.recovered_op_max)
    assert checkpoint.op <= reach_op, "the store is ahead of the log (C-2)"
    if checkpoint.op > known.made.op:
        known.made = checkpoint
        known.was_awaited, known.is_awaited = known.is_awaited, False


def keep(state: ReplicaState, ready: Ready) -> None:
    """Ask the driver to record the newest checkpoint in the superblock and to trim the log.

    This waits while a view change may replace the log, and until the log view is durable (C-12).
    """
    known = state.checkpoints
    if known.keeping is not None or not (state.is_normal and is_log_view_saved(state)):
        return
    if known.made.op > state.commit_op and state.tail.holds(known.made.at):
        # The store applies only committed batches. After a restart without a quorum, it may be the
        # only evidence that they are committed (C-14).
        set_commit(state, known.made.op)
    is_new = known.own.op < known.made.op <= state.whole_op
    checkpoint, before = (known.made, known.own) if is_new else (known.own, known.before)
    # Trim only what f + 1 stores hold, and only up to the previous local checkpoint (C-4).
    floor_op = max(known.floor_op, min(before.op, known.settled_op))
    if known.damaged_store_op is not None:
        floor_op = known.floor_op  # The replacement store may be older and need this log.
    # A full disk stops new batches, so the next mark may be far off. Free the extra log now.
    if is_new or floor_op > known.floor_op or (known.has_more and state.is_full):
        # A lagging replica needs the log that follows the checkpoint it is fetching (C-16).
        is_awaited = (known.is_awaited or known.was_awaited) and not state.is_full
        known.keeping = ready.keep = Keep(checkpoint, floor_op, is_awaited=is_awaited)


def on_kept(state: ReplicaState, kept: Keep, ready: Ready) -> None:
    """Finish a `Keep`: the checkpoint is in the superblock and the log has been trimmed."""
    known = state.checkpoints
    assert known.keeping == kept, "a Keep completed that was not requested"
    known.keeping = None
    known.floor_op, known.has_more = kept.floor_op, kept.is_awaited
    if kept.checkpoint.op > known.own.op:
        known.before, known.own = known.own, kept.checkpoint
        count_reports(state)
    if kept.is_fetched:
        known.fetch, known.made = None, kept.checkpoint
        known.covers = True
        state.head_ts_us = max(state.head_ts_us, kept.checkpoint.ts_us)  # It may be the head.
        known.is_outvoted = False
        if known.damaged_store_op is not None:
            known.own = known.before = kept.checkpoint
            known.damaged_store_op = None
        ready.store.append(Use(kept.checkpoint))


def cover(state: ReplicaState) -> bool:
    """Stop repairing the batches that a newly fetched checkpoint covers. Return whether there was
    one.

    This waits for status normal: during a view change the log must stay as it was reported.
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
        log_write.advance(state)
    if checkpoint.op > state.commit_op:
        set_commit(state, checkpoint.op)
    return True


def on_installed(state: ReplicaState, checkpoint: Checkpoint, ready: Ready) -> None:
    """Switch to a fetched checkpoint's store, now that the log starts after that checkpoint."""
    known = state.checkpoints
    known.own = known.before = known.made = checkpoint
    known.floor_op = checkpoint.op
    known.fetch = known.damaged_store_op = None
    known.is_outvoted = False
    state.head_ts_us = max(state.head_ts_us, checkpoint.ts_us)
    ready.store.append(Use(checkpoint))


# ---------------------------------------------------------------- reports from backups


def on_report(state: ReplicaState, slot: int, reported: Checkpoint) -> None:
    """On the primary, record the checkpoint in a member's superblock and recount (C-1, C-4)."""
    known = _known_in_view(state)
    if known.reported.get(slot) == reported:
        return
    known.reported[slot] = reported
    count_reports(state)


def count_reports(state: ReplicaState) -> None:
    """Compare and count the reported checkpoints. The next heartbeat carries the result."""
    known = _known_in_view(state)
    named = [known.own, *known.reported.values()]
    held: list[OpNumber] = []
    for one in named:
        alike, there = named.count(one), sum(other.op == one.op for other in named)
        if alike >= state.quorum:
            known.agree(one)
        if alike >= state.quorum or alike == there:  # A disputed checkpoint allows no trim.
            held.append(OpNumber(one.op))
        elif one.op > known.agreed.op:
            known.disputed_op = max(known.disputed_op, one.op)
    if not held and len(named) == state.member_count and len({one.op for one in named}) == 1:
        raise Diverged(known.own.op, "the run stores differ, and no quorum of them agrees")
    known.settled_op = max(known.settled_op, quorum_op(held, state.quorum))


def replace_if_outvoted(state: ReplicaState, ready: Ready) -> None:
    """Have the local store replaced if it differs from a quorum's at the same mark (C-18)."""
    known = state.checkpoints
    if known.own.op == known.agreed.op and known.own != known.agreed and not known.is_outvoted:
        known.is_outvoted = True
        ready.store.append(MarkDamaged(known.own))


def _known_in_view(state: ReplicaState) -> CheckpointState:
    """Return the checkpoint state, after dropping the reports of earlier views (M-10).

    In an earlier view, a slot may have belonged to another member.
    """
    known = state.checkpoints
    if known.reported_view != state.view:
        known.reported, known.reported_view = {}, state.view
    return known
