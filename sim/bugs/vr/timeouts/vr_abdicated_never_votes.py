DESCRIPTION = (
    "A primary that lost its quorum waits silently instead of asking to leave the view (SD-2)."
)
MODULE = "fusee.vr.deadlines"
FRAGMENT = "    elif now_ns > since_ns + leave_ns(state) and ask_to_leave(state, now_ns, ready):\n"
INSTEAD = "    elif state.is_abdicated and not state.is_primary:\n"
LEVEL = "protocol"
SCENARIO = "an_abdicated_primary_still_votes"
