DESCRIPTION = "A batch that an operator has given up is dropped although a member has it (V-14)."
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
            if not haves and (nacks >= quorum or given_up == UndecidedBatch(op, known)):
"""
INSTEAD = """\
            if (not haves and nacks >= quorum) or given_up == UndecidedBatch(op, known):
"""
LEVEL = "protocol"
SCENARIO = "operators_drop_only_unreadable_batches"
