DESCRIPTION = "Damaged batches are not requested from other members (H-1)."
MODULE = "fusee.vr.batch_requests"
FRAGMENT = """\
    if damaged:
"""
INSTEAD = """\
    if damaged and state.is_primary:
"""
LEVEL = "protocol"
SCENARIO = "damage_is_repaired"
