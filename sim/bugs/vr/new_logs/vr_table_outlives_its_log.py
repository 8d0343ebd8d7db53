DESCRIPTION = "A log that restarts at a checkpoint keeps the old log's member table (C-11)."
MODULE = "fusee.vr.log_install"
FRAGMENT = "    epoch_end.rescan_tail(state)\n"
INSTEAD = """\
    if job.checkpoint is None:
        epoch_end.rescan_tail(state)
"""
LEVEL = "protocol"
SCENARIO = "a_checkpoint_supersedes_a_table"
FAILURE = "A checkpoint replaces an uncommitted member table, but that table stays in force."
