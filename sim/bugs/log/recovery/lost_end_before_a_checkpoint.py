DESCRIPTION = (
    "A log continues from its last readable batch, although its checkpoint is ahead of that (C-2)."
)
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
        if content.log.head.op < checkpoint.op and not is_certain:
"""
INSTEAD = """\
        if content.log.head.op > checkpoint.op and not is_certain and not checkpoint.op:
"""
LEVEL = "group"
SCENARIO = "a_checkpoint_covers_a_lost_end"
