DESCRIPTION = "A view change chooses the longest log, regardless of its log view."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
    log_view = max(change.log_view for change in said.values())
"""
INSTEAD = """\
    log_view = max(said.values(), key=lambda change: change.head_op).log_view
"""
LEVEL = "protocol"
SCENARIO = "the_newest_log_view_wins"
FAILURE = "C has a long log of view 1 that was never committed, and B a short one of view 2."
