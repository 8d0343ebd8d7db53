DESCRIPTION = "A batch that is not in memory, though the log's end is, is never answered with."
MODULE = "fusee.vr.tail"
FRAGMENT = """\
        return self.batch is None and self.place is BodyState.DURABLE
"""
INSTEAD = """\
        return False
"""
LEVEL = "group"
SCENARIO = "what_memory_lost_is_on_the_disk"
