DESCRIPTION = (
    "A replica records that the end of its log is in doubt, but does not overwrite that end."
)
MODULE = "fusee.io.wal.replica_open"
FRAGMENT = """\
    if not end.is_certain:
"""
INSTEAD = """\
    if not end.is_certain and end.is_certain:
"""
LEVEL = "group"
SCENARIO = "resolved_doubts_stay_resolved"
