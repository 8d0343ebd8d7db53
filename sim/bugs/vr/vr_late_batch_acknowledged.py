DESCRIPTION = "A member that has left a view still takes and acknowledges the batches of it (V-3)."
MODULE = "fusee.vr.replica"
FRAGMENT = """\
                backup.on_prepare(state, message, now_ns, ready)
"""
INSTEAD = """\
                left = state.view, state.saved_view, state.status
                if message.view == state.log_view:
                    state.view = state.saved_view = state.log_view
                    state.status = ReplicaStatus.NORMAL
                backup.on_prepare(state, message, now_ns, ready)
                state.view, state.saved_view, state.status = left
"""
LEVEL = "protocol"
SCENARIO = "reported_logs_take_nothing"
FAILURE = "A member reports its log for the next view, then acknowledges a late batch of the previous view."
