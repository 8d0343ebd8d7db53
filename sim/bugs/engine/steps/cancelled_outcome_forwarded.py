DESCRIPTION = "An outcome that follows an uncommitted cancellation is forwarded (LD-6)."
MODULE = "fusee.engine.steps.outcome_transfer"
FRAGMENT = (
    "    if run.interrupted is not None and (result.position, result.attempt) in run.interrupted:"
)
INSTEAD = "    if False:"
LEVEL = "cluster"
SCENARIO = "partial_work_never_counts"
