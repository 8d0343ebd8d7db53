DESCRIPTION = (
    "A debounced child that has asked for a next run gets the result of the open one (QU-13)."
)
MODULE = "fusee.engine.outbox.closing"
FRAGMENT = "if not is_own and links_of(run).waiters.get(waiter):"
INSTEAD = "if False:"
LEVEL = "queues"
SCENARIO = "debounced_input_survives"
