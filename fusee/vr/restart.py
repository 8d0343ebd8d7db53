"""Choose a replica's status and view after a restart.

A restarted primary never leads its stored view again, only a later one (R-1). Batches that its
quorum committed may be missing from its own disk. A group of one cannot lose batches that way, but
follows the same rule and the same order: it saves the new view before it enters status normal, so
its log never holds a batch of an unsaved view (G-4).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import View
from fusee.vr.backup import acknowledge
from fusee.vr.reconfig import epoch_end
from fusee.vr.state import ReplicaStatus
from fusee.vr.view_change import enter

if TYPE_CHECKING:
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState


def on_recovered(state: ReplicaState, ready: Ready) -> None:
    """Move a standalone replica to the next view, after its log has been read to a certain end."""
    assert state.status is ReplicaStatus.RECOVERING
    assert state.member_count == 1, "a larger group changes views by quorum"
    state.view = View(state.view + 1)
    state.log_view = state.view
    ready.persist_view = True


def on_view_persisted(state: ReplicaState) -> None:
    """Enter status normal, now that the new view is in the superblock."""
    assert state.status is ReplicaStatus.RECOVERING
    assert state.log_view == state.view
    state.status = ReplicaStatus.NORMAL
    state.check()


def on_member_recovered(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Resume a group member after its log has been read. The end of the log may be uncertain.

    A backup resumes its view without asking its peers, because everything it acknowledged was
    durable (R-3). A primary moves to the next view (R-1). A replica that stopped during a view
    change continues that view change.
    """
    assert state.status is ReplicaStatus.RECOVERING
    state.view_since_ns = now_ns
    state.unwritten_op = state.head_op + 1
    state.checkpoints.recovered_op_max = max(state.head_op, state.unknown_op_max)
    epoch_end.rescan_tail(state)
    if state.view > state.log_view:
        state.status = ReplicaStatus.VIEW_CHANGE
    elif state.is_primary:
        enter(state, state.view + 1, now_ns, ready)
    else:
        state.status = ReplicaStatus.NORMAL
        state.heard_ns[state.primary] = now_ns
        acknowledge(state, ready)
    ready.has_new_role = True
