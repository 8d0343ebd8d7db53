DESCRIPTION = (
    "A run that cancels itself records the request before the receipt, where it is not found."
)
MODULE = "fusee.engine.outbox.receiver"
FRAGMENT = "[*delivery.parts(receipt), part]"
INSTEAD = "[part, *delivery.parts(receipt)]"
LEVEL = "model"
SCENARIO = "cancellations_reach_their_runs"
