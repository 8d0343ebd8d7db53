DESCRIPTION = "What a checkpoint makes whole is not counted again (C-5)."
MODULE = "fusee.vr.checkpoint.dispatch"
FRAGMENT = """\
    if quorum_checkpoints.cover(state):
        normal.after_write(state, ready, has_moved=True)
"""
INSTEAD = "    quorum_checkpoints.cover(state)\n"
LEVEL = "protocol"
SCENARIO = "withheld_acks_are_given"
