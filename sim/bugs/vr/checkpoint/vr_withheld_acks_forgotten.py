DESCRIPTION = "Batches that a checkpoint makes usable again are not acknowledged (C-5)."
MODULE = "fusee.vr.checkpoint.dispatch"
FRAGMENT = """\
    if quorum_checkpoints.cover(state):
        normal.after_write(state, ready, has_moved=True)
"""
INSTEAD = "    quorum_checkpoints.cover(state)\n"
LEVEL = "protocol"
SCENARIO = "withheld_acks_are_given"
FAILURE = "A member withholds its acks while it installs a checkpoint, and never sends them."
