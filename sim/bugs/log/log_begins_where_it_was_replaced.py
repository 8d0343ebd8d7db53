DESCRIPTION = "A log may be trimmed to any segment, even inside a part that a later view replaced (I-1, C-9, I-7)."
MODULE = "fusee.log.content"
FRAGMENT = """\
        shared = [base for base in before if base.op <= bracket.stretch.base.op]
"""
INSTEAD = """\
        shared = before
"""
LEVEL = "group"
SCENARIO = "logs_begin_where_they_still_count"
FAILURE = "A log was truncated below a checkpoint. Recovery skips the truncation, and the dropped batches come back."
