DESCRIPTION = "Acks of an earlier view count in the next one (V-8)."
MODULE = "fusee.vr.log_install"
FRAGMENT = "    state.durable = {state.slot: state.durable_op}\n"
INSTEAD = """\
    pass
"""
LEVEL = "protocol"
SCENARIO = "acks_belong_to_a_view"
