DESCRIPTION = "Members wait without limit for a view to start (V-5)."
MODULE = "fusee.vr.deadlines"
FRAGMENT = """\
    if now_ns - state.view_since_ns > view_wait_ns(state) and ask_to_leave(state, now_ns, ready):
        enter(state, state.view + 1, now_ns, ready)
        return
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "views_that_do_not_begin_are_left"
