DESCRIPTION = "A run is parked while one of its steps runs, and is never reloaded."
MODULE = "fusee.engine.residency.park"
FRAGMENT = """\
    if run.queued or run.inbox or run.in_flight or run.queries or _is_sending(run):
        return False
"""
INSTEAD = """\
    if run.in_flight:
        return True
"""
LEVEL = "full"
SCENARIO = "awake_runs_are_brought_back"
