DESCRIPTION = "Whoever is to be a member helps to decide about that (M-4)."
MODULE = "fusee.vr.reconfig.learners"
FRAGMENT = "        state.wish.durable[guest] = message.durable.op\n"
INSTEAD = """\
        state.wish.durable[guest] = message.durable.op
        if state.ending is not None:
            from fusee.vr.commit import decide

            state.durable[guest] = message.durable.op
            decide(state)
"""
LEVEL = "protocol"
SCENARIO = "two_changes_at_once_are_one"
