DESCRIPTION = "A request to leave a view that comes twice counts twice (VOL-1)."
MODULE = "fusee.vr.exit_view"
FRAGMENT = """\
    state.leaving[slot] = now_ns
"""
INSTEAD = """\
    state.leaving[len(state.leaving)] = now_ns
"""
LEVEL = "protocol"
SCENARIO = "votes_count_once"
FAILURE = "The network duplicates one member's request to leave a view, and it counts twice."
