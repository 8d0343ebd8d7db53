DESCRIPTION = "The store takes every open run for one that waits."
MODULE = "fusee.engine.projection.fold"
FRAGMENT = """\
        awake=int(not marks & (CLOSES | PARKS)),
"""
INSTEAD = """\
        awake=0,
"""
LEVEL = "full"
SCENARIO = "awake_runs_are_brought_back"
