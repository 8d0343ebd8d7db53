DESCRIPTION = (
    "A view change drops batches of an older log view that precede the start of the newest one."
)
MODULE = "fusee.vr.log_selection"
FRAGMENT = """\
            _note(hashes, change.vouch.op, change.vouch.hash)
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "the_start_of_a_view_is_known"
