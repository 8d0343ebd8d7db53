DESCRIPTION = "A second membership request replaces the first (M-11)."
MODULE = "fusee.vr.reconfig.learners"
FRAGMENT = "        return state.wish.members == members and state.wish.format_level == level\n"
INSTEAD = """\
        state.wish.members = members
        return True
"""
LEVEL = "protocol"
SCENARIO = "members_change_one_after_another"
