DESCRIPTION = (
    "The new members of a group that is founded on a log act as if there had been no log (L-3)."
)
MODULE = "fusee.io.wal.bootstrap"
FRAGMENT = """\
        unknown=UncertainOps(1, 0, founded.head.op) if founded.head.op else None,
"""
INSTEAD = """\
        unknown=None,
"""
LEVEL = "group"
SCENARIO = "groups_are_founded_on_a_log"
FAILURE = "New members know nothing of an existing log and agree on that, so the log is lost."
