DESCRIPTION = "A shrinking group uses its smaller quorum before the change is committed (M-9)."
MODULE = "fusee.vr.reconfig.epoch_end"
FRAGMENT = "        state.ending = table_after(batch)\n"
INSTEAD = """\
        state.ending = table_after(batch)
        state.quorum = min(state.quorum, len(state.ending.members) // 2 + 1)
"""
LEVEL = "protocol"
SCENARIO = "shrinking_needs_three_of_five"
