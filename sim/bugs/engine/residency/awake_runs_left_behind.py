DESCRIPTION = "Runs that were active when an engine ended are not reloaded from the store."
MODULE = "fusee.engine.residency.takeover"
FRAGMENT = """\
not run.is_parked:
                yield run
"""
INSTEAD = """\
not run.is_parked:
                yield from ()
"""
LEVEL = "full"
SCENARIO = "awake_runs_are_brought_back"
