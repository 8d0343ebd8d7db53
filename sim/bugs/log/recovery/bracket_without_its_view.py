DESCRIPTION = (
    "After a crash before the superblock write, a bracket is in force under the old log view."
)
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
            log_view=content.view,
"""
INSTEAD = """\
            log_view=superblock.log_view,
"""
LEVEL = "group"
SCENARIO = "brackets_bring_their_log_view"
