DESCRIPTION = (
    "A run that was found idle is evicted some iterations later, even if it is busy by then."
)
MODULE = "fusee.engine.residency.memory_budget"
FRAGMENT = "            if _may_leave(run, now_us) and _waits_since_us(run) == since_us:"
INSTEAD = "            if run.program is not None:"
LEVEL = "full"
SCENARIO = "busy_runs_are_not_evicted"
