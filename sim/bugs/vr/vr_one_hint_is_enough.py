DESCRIPTION = "One member whose connection to the primary breaks moves on alone (N-11, V-1)."
MODULE = "fusee.vr.replica"
FRAGMENT = (
    "        if is_suspect and state.is_normal and exit_view.ask_to_leave(state, now_ns, ready):\n"
)
INSTEAD = "        if is_suspect and state.is_normal:\n"
LEVEL = "protocol"
SCENARIO = "one_broken_connection_ends_no_view"
