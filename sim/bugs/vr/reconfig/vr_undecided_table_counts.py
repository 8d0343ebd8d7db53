DESCRIPTION = "A table is in force as soon as it is in the log (M-9)."
MODULE = "fusee.vr.reconfig.epochs"
FRAGMENT = "    if ending is not None and state.commit_op >= ending.start.op:\n"
INSTEAD = "    if ending is not None:\n"
LEVEL = "protocol"
SCENARIO = "only_decided_tables_count"
FAILURE = (
    "A member restarts, reads an uncommitted member table in which it is alone, and elects itself."
)
