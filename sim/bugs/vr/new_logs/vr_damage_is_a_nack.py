DESCRIPTION = "A damaged batch counts as one that was never acknowledged."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
                nacks += held.place is BodyState.MEMORY
"""
INSTEAD = """\
                nacks += held.place is not BodyState.DURABLE
"""
LEVEL = "protocol"
SCENARIO = "damaged_is_not_missing"
FAILURE = "A is dead and the batch is corrupted on B, so both remaining members report that they do not have it."
