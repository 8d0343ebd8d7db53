DESCRIPTION = "Votes for an earlier view count for a later one (VOL-1)."
MODULE = "fusee.vr.view_change"
FRAGMENT = """\
    state.changes.clear()
    state.clocks_us"""
INSTEAD = "    state.clocks_us"
LEVEL = "protocol"
SCENARIO = "votes_belong_to_a_view"
