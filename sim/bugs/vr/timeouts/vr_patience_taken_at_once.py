DESCRIPTION = (
    "A primary extends its right to act before the others have extended their timeouts (N-13)."
)
MODULE = "fusee.vr.timeouts"
FRAGMENT = "    adopt(state, min(wanted_ns, LAG_SILENCE_NS_MAX))\n"
INSTEAD = FRAGMENT + "    state.quorum_ns = 2 * state.silence_ns // 3\n"
LEVEL = "protocol"
SCENARIO = "a_primary_stops_before_an_election"
