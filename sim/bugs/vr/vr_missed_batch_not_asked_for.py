DESCRIPTION = "A backup that hears of batches it misses waits for the next one to come (N-4)."
MODULE = "fusee.vr.backup"
FRAGMENT = """\
    if message.head_op > state.head_op:
        request_missing(state, now_ns, ready)
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "missed_batches_are_asked_for"
