DESCRIPTION = "A replica truncates its log to the commit position on hearing of a later view (V-4)."
MODULE = "fusee.vr.view_change"
FRAGMENT = "    state.leaving.clear()\n"
INSTEAD = """\
    state.tail.replace_after(state.commit_op, [])
    state.sync_head_from_tail()
    state.durable[state.slot] = min(state.durable_op, state.commit_op)
    state.leaving.clear()
"""
LEVEL = "protocol"
SCENARIO = "logs_are_kept_until_they_are_replaced"
FAILURE = "A member hears of a later view and truncates its log to its commit position. The later view never starts."
