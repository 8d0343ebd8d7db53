DESCRIPTION = "The store treats every open run as parked."
MODULE = "fusee.engine.projection.fold"
FRAGMENT = """\
        awake=int(not marks & (CLOSES | PARKS)),
"""
INSTEAD = """\
        awake=0,
"""
LEVEL = "full"
SCENARIO = "awake_runs_are_brought_back"
