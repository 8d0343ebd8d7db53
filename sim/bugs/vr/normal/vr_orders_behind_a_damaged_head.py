DESCRIPTION = (
    "A primary orders a batch without knowing the time of the damaged one before it (TM-1)."
)
MODULE = "fusee.vr.normal"
FRAGMENT = "        and (state.head_op > state.barrier_op or _knows_head_time(state))\n"
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "a_damaged_head_has_a_time"
