DESCRIPTION = "A promise that waited behind a bracket brings the old log view back."
MODULE = "fusee.io.wal.replica"
FRAGMENT = """\
        if content.view > log_view:
"""
INSTEAD = """\
        if content.view > log_view > duty.view:
"""
LEVEL = "group"
SCENARIO = "late_promises_keep_the_pair"
