DESCRIPTION = "One member without a batch is enough to drop it."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
"""
INSTEAD = """\
            if not haves and nacks:
"""
LEVEL = "protocol"
SCENARIO = "damaged_is_not_missing"
