DESCRIPTION = "The log of a member ends where a batch cannot be read, whatever lies behind."
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
        if later is None and (is_torn or envelope is None):
"""
INSTEAD = """\
        if is_torn or envelope is None:
"""
LEVEL = "group"
SCENARIO = "damage_inside_a_log_is_kept"
