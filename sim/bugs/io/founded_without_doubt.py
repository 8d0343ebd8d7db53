DESCRIPTION = "The new members of a group that has a log begin as if there had never been one."
MODULE = "fusee.io.wal.bootstrap"
FRAGMENT = """\
        unknown=UncertainOps(1, 0, founded.head.op) if founded.head.op else None,
"""
INSTEAD = """\
        unknown=None,
"""
LEVEL = "group"
SCENARIO = "groups_are_founded_on_a_log"
