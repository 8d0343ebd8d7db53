DESCRIPTION = "A damaged batch counts as one that was never acknowledged (8.2)."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
                nacks += held.place is BodyState.MEMORY
"""
INSTEAD = """\
                nacks += held.place is not BodyState.DURABLE
"""
LEVEL = "protocol"
SCENARIO = "damaged_is_not_missing"
