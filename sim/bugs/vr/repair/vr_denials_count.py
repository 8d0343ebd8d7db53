DESCRIPTION = (
    "A member's log report counts, although others know that it has acknowledged more (RM-3)."
)
MODULE = "fusee.vr.rollback_detection"
FRAGMENT = "            denying.add(row.slot)\n"
INSTEAD = "            pass\n"
LEVEL = "protocol"
SCENARIO = "older_copies_are_noticed"
FAILURE = "A member's disk is restored from yesterday's snapshot, and the member denies what it has acknowledged since."
