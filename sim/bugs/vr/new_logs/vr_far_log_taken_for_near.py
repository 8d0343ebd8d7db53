DESCRIPTION = (
    "A member whose log does not reach a StartView treats its own batches as committed (I-6)."
)
MODULE = "fusee.vr.log_install"
FRAGMENT = "    if has_gap or (ids[0].op > state.commit_op and not state.tail.holds(ids[0])):"
INSTEAD = "    if has_gap or ids[0].op > state.head_op:"
LEVEL = "protocol"
SCENARIO = "far_logs_are_staged"
