DESCRIPTION = "A member stays in doubt about a batch that a later view has dropped (V-11)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
    state.unknown, state.unknown_op_max = None, 0
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "doubts_end_with_their_log"
