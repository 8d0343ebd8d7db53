DESCRIPTION = "A member that was replaced keeps counting its own vote (M-7)."
MODULE = "fusee.vr.reconfig.epochs"
FRAGMENT = "    state.slot = table.place_of(state.incarnation, state.slot)\n"
INSTEAD = """\
    if not state.has_vote:
        state.slot = table.place_of(state.incarnation, state.slot)
"""
LEVEL = "protocol"
SCENARIO = "a_replaced_primary_has_no_vote"
FAILURE = "The removal of a member is committed with that member's own vote."
