DESCRIPTION = (
    "A replica doubts only one batch, however long the damage at the end of its log is (S-20)."
)
MODULE = "fusee.log.boot"
FRAGMENT = """\
        last_op = max(end.doubt_op, 0 if unknown is None else unknown.last_op)
"""
INSTEAD = """\
        last_op = 0 if unknown is None else unknown.last_op
"""
LEVEL = "group"
SCENARIO = "doubts_are_as_long_as_the_damage"
