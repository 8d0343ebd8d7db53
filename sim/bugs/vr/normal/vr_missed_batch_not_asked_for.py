DESCRIPTION = "A backup that learns of missing batches waits for the next one instead of requesting them (N-4)."
MODULE = "fusee.vr.backup"
FRAGMENT = """\
    if message.head_op > state.head_op:
        request_missing(state, now_ns, ready)
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "missed_batches_are_asked_for"
