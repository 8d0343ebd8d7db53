DESCRIPTION = "A bracket is in force though its end was never written (I-1)."
MODULE = "fusee.log.recovery.replica_scan"
FRAGMENT = """\
        if content.log_gen == superblock.log_gen:
"""
INSTEAD = """\
        if content.bracket is not None:
            content.adopt(content.bracket)
            return
        if content.log_gen == superblock.log_gen:
"""
LEVEL = "group"
SCENARIO = "brackets_count_when_they_are_closed"
