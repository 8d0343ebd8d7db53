DESCRIPTION = "A member in doubt about the end of its log takes no part in a view change (V-9)."
MODULE = "fusee.vr.view_change"
FRAGMENT = """\
        and not state.rewriting
"""
INSTEAD = """\
        and not state.rewriting
        and state.unknown is None
"""
LEVEL = "protocol"
SCENARIO = "members_in_doubt_take_part"
FAILURE = "Two of three members cannot read their last batch and wait for help. The third has everything, but no quorum."
