DESCRIPTION = "Runs that were at work when an engine ended are not brought back from the store."
MODULE = "fusee.engine.residency.resume"
FRAGMENT = """\
                yield run
"""
INSTEAD = """\
                yield from ()
"""
LEVEL = "full"
SCENARIO = "awake_runs_are_brought_back"
