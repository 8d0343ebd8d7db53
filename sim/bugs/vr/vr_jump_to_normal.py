DESCRIPTION = "A backup enters normal status in a later view on any message from its primary (V-2)."
MODULE = "fusee.vr.replica"
FRAGMENT = """\
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
            log_install.request_view(state, slot, message.view, ready)
"""
INSTEAD = """\
        if isinstance(message, Prepare | Commit):
            view_change.enter(state, message.view, now_ns, ready)
            state.log_view = state.view
            state.job = None
            state.status = ReplicaStatus.NORMAL
            state.saved_view = state.saved_log_view = state.view
            return True
"""
LEVEL = "protocol"
SCENARIO = "stale_logs_are_replaced"
FAILURE = (
    "A member hears from the primary of a later view and follows it with the log of its own view."
)
