DESCRIPTION = "A primary keeps ordering batches although none is committed (N-7)."
MODULE = "fusee.vr.normal"
FRAGMENT = """\
        and state.head_op - state.commit_op < state.limits.window_batches
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "a_window_is_undecided_at_most"
