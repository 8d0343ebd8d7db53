DESCRIPTION = (
    "The second read of an end in doubt does not search for later frames that prove it durable."
)
MODULE = "fusee.log.recovery.standalone_scan"
FRAGMENT = """\
            second = self._close(again)
"""
INSTEAD = """\
            second = first
"""
LEVEL = "byte"
SCENARIO = "doubtful_ends_are_read_twice"
