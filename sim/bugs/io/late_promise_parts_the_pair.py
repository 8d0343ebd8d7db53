DESCRIPTION = (
    "A superblock write that was queued behind a bracket restores the old log view (S-16)."
)
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
        if content.view > log_view:
"""
INSTEAD = """\
        if content.view > log_view > duty.view:
"""
LEVEL = "group"
SCENARIO = "late_promises_keep_the_pair"
