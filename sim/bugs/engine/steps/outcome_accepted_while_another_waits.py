DESCRIPTION = (
    "A primary accepts a forwarded outcome although another one waits for its turn (J-10)."
)
MODULE = "fusee.engine.steps.outcome_transfer"
FRAGMENT = "    if has_arrived(run, position):"
INSTEAD = "    if False:"
LEVEL = "cluster"
SCENARIO = "forwarded_outcomes_count_once"
