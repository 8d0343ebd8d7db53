DESCRIPTION = "What is in doubt at the end of a member's log stays there once it is noted."
MODULE = "fusee.io.wal.replica_open"
FRAGMENT = """\
    if not end.is_certain:
"""
INSTEAD = """\
    if not end.is_certain and end.is_certain:
"""
LEVEL = "group"
SCENARIO = "resolved_doubts_stay_resolved"
