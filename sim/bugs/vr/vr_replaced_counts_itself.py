DESCRIPTION = "A member that was replaced goes on counting its own vote (M-7)."
MODULE = "fusee.vr.reconfig.epochs"
FRAGMENT = "    state.slot = table.place_of(state.incarnation, state.slot)\n"
INSTEAD = """\
    if not state.has_vote:
        state.slot = table.place_of(state.incarnation, state.slot)
"""
LEVEL = "protocol"
SCENARIO = "who_was_replaced_has_no_vote"
