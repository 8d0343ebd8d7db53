DESCRIPTION = "A damaged batch that was requested counts as missing when the view ends (V-13)."
MODULE = "fusee.vr.view_change"
FRAGMENT = """\
    if state.job is not None and not state.job.is_under_way:
"""
INSTEAD = """\
    if state.job is not None and not state.job.is_under_way:
        state.tail.replace_after(state.job.base.op, [])
        state.sync_head_from_tail()
"""
LEVEL = "protocol"
SCENARIO = "damage_ends_with_the_body"
FAILURE = "A member learns the identity of a batch that it cannot read, never gets the body, and reports that it never had it."
