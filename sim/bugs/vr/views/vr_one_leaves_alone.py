DESCRIPTION = "One member alone moves the group to the next view (V-1)."
MODULE = "fusee.vr.exit_view"
FRAGMENT = """\
    return _count(state, state.slot, now_ns)
"""
INSTEAD = """\
    return True
"""
LEVEL = "protocol"
SCENARIO = "one_member_cannot_end_a_view"
FAILURE = "A member that receives nothing keeps asking for the next view, and gets it."
