DESCRIPTION = "A backup with an older view's log adopts the primary's commit position (N-6)."
MODULE = "fusee.vr.replica"
FRAGMENT = """\
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
"""
INSTEAD = """\
        if isinstance(message, Commit) and state.is_normal and not state.is_primary:
            state.commit_op = max(state.commit_op, min(message.commit.op, state.head_op))
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
"""
LEVEL = "protocol"
SCENARIO = "stale_logs_are_replaced"
FAILURE = "A member with a different batch at op 8 hears that op 9 is committed, and applies its own op 8."
