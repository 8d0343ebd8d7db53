DESCRIPTION = "On hearing of a later view a replica cuts its log to what is decided (V-4)."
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
