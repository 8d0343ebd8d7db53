DESCRIPTION = (
    "Each view change rewrites all uncommitted batches, although the disk has them (I-5, H-7)."
)
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
        if entry is None or entry.hash != link.hash or entry.place is not BodyState.DURABLE:
"""
INSTEAD = """\
        if True:
"""
LEVEL = "protocol"
SCENARIO = "only_what_differs_is_written"
