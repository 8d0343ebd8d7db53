DESCRIPTION = "The timers of a run that has ended stay armed."
MODULE = "fusee.engine.runs.lifecycle"
FRAGMENT = """\
    for position in list(run.timers):
        core.disarm_timer(run, position)
"""
INSTEAD = """\
    run.timers = {}
"""
LEVEL = "full"
SCENARIO = "timers_end_with_their_run"
