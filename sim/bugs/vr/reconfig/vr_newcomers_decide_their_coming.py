DESCRIPTION = "A new member counts in the quorum that commits its own admission (M-4)."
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
FAILURE = (
    "Two primaries each change one member at the same time, and their quorums do not intersect."
)
