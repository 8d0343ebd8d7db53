DESCRIPTION = (
    "A timer that became due after a restart fires before an overdue one of its run (LD-5)."
)
MODULE = "fusee.engine.residency.takeover"
FRAGMENT = "key.position > 0 and run in self._withheld_of"
INSTEAD = "False"
LEVEL = "model"
SCENARIO = "new_timers_wait_for_overdue_ones"
