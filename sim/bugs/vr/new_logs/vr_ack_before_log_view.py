DESCRIPTION = "A member acknowledges in a view before its log view is durable (G-2)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
        _adopt(state, job, (), ready)  # The local log is already identical to the new one.
"""
INSTEAD = """\
        _adopt(state, job, (), ready)
        if not state.is_primary:
            state.saved_log_view = state.log_view
            on_promised(state, now_ns, ready)
"""
LEVEL = "protocol"
SCENARIO = "acks_wait_for_the_log_view"
FAILURE = (
    "A member acknowledges in a view, crashes, and has forgotten that its log belongs to that view."
)
