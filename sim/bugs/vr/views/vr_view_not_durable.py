DESCRIPTION = "A replica sends messages in a view before that view is durable (G-1)."
MODULE = "fusee.vr.promises"
FRAGMENT = """\
    return state.saved_view == state.view
"""
INSTEAD = """\
    return True
"""
LEVEL = "protocol"
SCENARIO = "promises_are_kept_by_the_group"
FAILURE = (
    "A member promises a view, crashes, forgets the promise, and helps the old primary to commit."
)
