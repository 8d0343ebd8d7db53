DESCRIPTION = "Runs that were active when an engine ended are not reloaded from the store."
MODULE = "fusee.engine.residency.resume"
FRAGMENT = """\
                yield run
"""
INSTEAD = """\
                yield from ()
"""
LEVEL = "full"
SCENARIO = "awake_runs_are_brought_back"
