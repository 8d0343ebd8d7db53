DESCRIPTION = (
    "A replica's log ends at the first unreadable batch, even if intact batches follow (S-14)."
)
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
        if later is None and (is_torn or envelope is None):
"""
INSTEAD = """\
        if is_torn or envelope is None:
"""
LEVEL = "group"
SCENARIO = "damage_inside_a_log_is_kept"
FAILURE = "A bit flips in the middle of a log, and recovery treats that as the end of the log."
