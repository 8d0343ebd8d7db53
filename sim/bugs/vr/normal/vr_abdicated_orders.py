DESCRIPTION = "A primary without a quorum keeps ordering batches (SD-1)."
MODULE = "fusee.vr.normal"
FRAGMENT = """\
        and not state.is_abdicated
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "a_lone_primary_orders_nothing"
