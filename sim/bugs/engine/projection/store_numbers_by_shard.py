DESCRIPTION = "Runs of one batch are numbered by shard."
MODULE = "fusee.engine.projection.fold"
FRAGMENT = """\
        began.sort(key=itemgetter(0, 1, 2, 3))
"""
INSTEAD = ""
LEVEL = "store"
SCENARIO = "runs_are_numbered_as_they_began"
