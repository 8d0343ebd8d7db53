"""How far the log is decided, and saying so."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import OpNumber
from fusee.vr.messages import Commit
from fusee.vr.quorum import quorum_op

if TYPE_CHECKING:
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def decide(state: ReplicaState) -> None:
    """Rule N-2: decided is what a quorum of this view's members holds durably.

    So is what the view has inherited, for their logs are durably of this view (N-3).

    The others hear of it with the next batch or heartbeat: a message of its own would wake
    everybody once more for each commit.
    """
    decided = quorum_op(state.durable.values(), state.quorum)
    if decided > state.commit_op:
        set_commit(state, decided)


def beat(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Say that the view goes on, and what is decided."""
    state.announced_op = state.commit_op
    message = Commit(
        epoch=state.epoch,
        view=state.view,
        commit=state.commit,
        head_op=state.head_op,
        sent_ns=now_ns,
        silence_ns=state.silence_ns,
        backoff_ns=state.backoff.timeout_ns,
        settled_op=state.checkpoints.settled_op,
        agreed=state.checkpoints.agreed,
        acked=tuple(state.durable.get(slot, 0) for slot in range(state.member_count)),
    )
    ready.messages += [(slot, message) for slot in state.listeners]


def set_commit(state: ReplicaState, op: int) -> None:
    """Everything up to `op` of this log is decided."""
    assert state.commit_op <= op <= state.head_op
    state.commit_op = OpNumber(op)
    tail, limits = state.tail, state.limits
    if op - tail.base.op > limits.kept_batches or tail.size_bytes > limits.kept_bytes:
        # A sixteenth more than is needed, so that the next commits have nothing to drop.
        kept_batches = limits.kept_batches - limits.kept_batches // 16
        tail.forget(state.whole_op, kept_batches=kept_batches, kept_bytes=limits.kept_bytes)
