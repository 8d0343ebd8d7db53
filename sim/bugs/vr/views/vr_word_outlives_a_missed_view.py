DESCRIPTION = "An operator's decision to drop a batch applies to a batch of a later view (V-14)."
MODULE = "fusee.vr.view_change"
FRAGMENT = """\
        state.newest_reported_log_view, state.given_up = message.log_view, None
"""
INSTEAD = """\
        state.newest_reported_log_view = message.log_view
"""
LEVEL = "protocol"
SCENARIO = "a_word_ends_with_the_next_view"
