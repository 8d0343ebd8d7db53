DESCRIPTION = "Batches of a new view's log that are only in memory are not written with it (V-7)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
        if entry is None or entry.hash != link.hash or entry.place is not BodyState.DURABLE:
"""
INSTEAD = """\
        if entry is None or entry.hash != link.hash or entry.place is BodyState.DAMAGED:
"""
LEVEL = "protocol"
SCENARIO = "what_is_only_in_memory_is_written"
