DESCRIPTION = "A damaged batch that nobody else ever had keeps the log open for ever (8.3 step 8)."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
                break
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "what_nobody_acknowledged_is_let_go"
