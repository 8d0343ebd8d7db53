DESCRIPTION = (
    "A close counts time in which the application blocked the loop as a disk timeout (DR-1)."
)
MODULE = "fusee.runtime.lifecycle"
FRAGMENT = "WAITS = 20"
INSTEAD = "WAITS = 1"
LEVEL = "full"
SCENARIO = "closing_outlasts_a_blocked_loop"
