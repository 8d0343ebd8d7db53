DESCRIPTION = "A member does not serve batches that are only on its disk (H-3)."
MODULE = "fusee.vr.tail"
FRAGMENT = """\
        return self.batch is None and self.place is BodyState.DURABLE
"""
INSTEAD = """\
        return False
"""
LEVEL = "group"
SCENARIO = "what_memory_lost_is_on_the_disk"
