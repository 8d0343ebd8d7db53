"""Choose a replica's status and view after a restart.

A restarted primary never leads its stored view again, only a later one (R-1). Batches that its
quorum committed may be missing from its own disk.
"""

from fusee.vr.backup import acknowledge
from fusee.vr.reconfig import epoch_end
from fusee.vr.state import ReplicaState, ReplicaStatus
from fusee.vr.view_change import enter
lazy from fusee.vr.ready import Ready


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
