DESCRIPTION = "The superblock does not record the batch after which the log begins (C-9)."
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
        bracket.begins_at = LogBase(*place, base.op, base.hash, *after, log_gen + 1)
"""
INSTEAD = """\
        bracket.begins_at = LogBase(*place, base.op, bytes(16), *after, log_gen + 1)
"""
LEVEL = "group"
SCENARIO = "a_checkpoint_ends_the_old_log"
