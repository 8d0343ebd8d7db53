DESCRIPTION = "The end of a run and the start of its successor are in separate record groups."
MODULE = "fusee.engine.ops.continue_as_new"
FRAGMENT = """\
    core.append_together([(run, [end], CLOSES), (fresh, records, marks)])
"""
INSTEAD = """\
    core.append(run, [end], CLOSES)
    core.append(fresh, records, marks)
"""
LEVEL = "full"
SCENARIO = "runs_continue_without_a_gap"
