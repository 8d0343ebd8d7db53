DESCRIPTION = (
    "A wait that receives its signal keeps its fired timeout among the undelivered outcomes."
)
MODULE = "fusee.engine.ops.wait"
FRAGMENT = """\
        drop_from_inbox(core, run, position)
"""
INSTEAD = ""
LEVEL = "full"
SCENARIO = "one_wait_has_one_outcome"
