DESCRIPTION = "A log may begin with any segment, also within what a later view replaced (I-1, C-9)."
MODULE = "fusee.log.content"
FRAGMENT = """\
        shared = [base for base in before if base.op <= bracket.stretch.base.op]
"""
INSTEAD = """\
        shared = before
"""
LEVEL = "group"
SCENARIO = "logs_begin_where_they_still_count"
