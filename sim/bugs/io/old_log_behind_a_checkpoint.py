DESCRIPTION = "A log that begins at a checkpoint is read from where the old one began (C-6)."
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
            base=base,
            log_view=duty.view,
"""
INSTEAD = """\
            log_view=duty.view,
"""
LEVEL = "group"
SCENARIO = "a_checkpoint_ends_the_old_log"
FAILURE = "A checkpoint is installed, but the old log after it is kept and replayed after a crash."
