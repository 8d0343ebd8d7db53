DESCRIPTION = (
    "A run that cancels itself records the request before the receipt, where it is not found."
)
MODULE = "fusee.engine.outbox.requests"
FRAGMENT = "[(run, [record], 0), other]"
INSTEAD = "[other, (run, [record], 0)]"
LEVEL = "model"
SCENARIO = "cancellations_reach_their_runs"
