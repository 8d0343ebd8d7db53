DESCRIPTION = (
    "A backup does not learn which checkpoint a quorum has, and never trims its log (C-4)."
)
MODULE = "fusee.vr.backup"
FRAGMENT = """\
    state.checkpoints.settled_op = max(state.checkpoints.settled_op, message.settled_op)
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "backups_trim_their_logs"
