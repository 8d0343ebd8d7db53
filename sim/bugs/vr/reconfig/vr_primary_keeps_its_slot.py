DESCRIPTION = "A primary does not order the batch that replaces it (M-7)."
MODULE = "fusee.vr.reconfig.epochs"
FRAGMENT = "        and state.commit_op >= state.barrier_op\n"
INSTEAD = """\
        and state.commit_op >= state.barrier_op
        and state.table.members[state.slot] in state.wish.members
"""
LEVEL = "protocol"
SCENARIO = "a_replaced_primary_steps_back"
FAILURE = "A primary removes itself, and the new members wait for its ack."
