DESCRIPTION = "A log that begins at a checkpoint leaves the old one's table of members (C-11)."
MODULE = "fusee.vr.log_install"
FRAGMENT = "    epoch_end.rescan_tail(state)\n"
INSTEAD = """\
    if job.checkpoint is None:
        epoch_end.rescan_tail(state)
"""
LEVEL = "protocol"
SCENARIO = "a_checkpoint_supersedes_a_table"
