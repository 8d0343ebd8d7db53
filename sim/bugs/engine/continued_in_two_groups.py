DESCRIPTION = "A run ends, and the one that continues it begins in a group of its own."
MODULE = "fusee.engine.ops.continue_as_new"
FRAGMENT = """\
    core.append_together([(run, [end], CLOSES), (fresh, [started, continues], marks)])
"""
INSTEAD = """\
    core.append(run, [end], CLOSES)
    core.append(fresh, [started, continues], marks)
"""
LEVEL = "full"
SCENARIO = "runs_continue_without_a_gap"
