DESCRIPTION = "A primary orders batches before its log view is durable (G-4)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
        _adopt(state, job, (), ready)  # The local log is already identical to the new one.
"""
INSTEAD = """\
        _adopt(state, job, (), ready)
        if state.is_primary:
            state.saved_log_view = state.log_view
            on_promised(state, now_ns, ready)
"""
LEVEL = "protocol"
SCENARIO = "a_reign_is_promised_first"
FAILURE = (
    "A new primary orders batches, crashes, forgets that it was primary, and leads that view again."
)
