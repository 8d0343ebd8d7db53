DESCRIPTION = "A member does not vote while it fetches a checkpoint (C-8)."
MODULE = "fusee.vr.view_change"
FRAGMENT = """\
        and state.job is None
        and state.writing is None
"""
INSTEAD = """\
        and state.job is None
        and state.checkpoints.fetch is None
        and state.writing is None
"""
LEVEL = "protocol"
SCENARIO = "a_fetching_member_still_votes"
