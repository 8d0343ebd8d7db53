DESCRIPTION = "Each view change writes all that is undecided again, though it is there (I-5)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
        if entry is None or entry.hash != link.hash or entry.place is not BodyState.DURABLE:
"""
INSTEAD = """\
        if True:
"""
LEVEL = "protocol"
SCENARIO = "only_what_differs_is_written"
