DESCRIPTION = "A damaged batch that no other member ever had blocks the view change forever."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
                break
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "unacknowledged_batches_can_be_dropped"
FAILURE = "A batch that only one member ever had is corrupted. Each new primary waits for it."
