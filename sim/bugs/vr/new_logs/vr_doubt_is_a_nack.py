DESCRIPTION = "A member in doubt about an op counts as one that never had it."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
    return 0 < change.unknown_op <= op <= change.unknown_op_max
"""
INSTEAD = """\
    return False
"""
LEVEL = "protocol"
SCENARIO = "doubt_is_no_nack"
FAILURE = "The only member with the newest log cannot read its end, and the view change ends the log there."
