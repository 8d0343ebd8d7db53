DESCRIPTION = "A run that is parked for long is never read back from the store."
MODULE = "fusee.engine.residency.park"
FRAGMENT = """\
            self._schedule_prefetch(key.due_us - WINDOW_US // 2)  # `prefetch_timers` finds it then.
"""
INSTEAD = """\
            pass
"""
LEVEL = "full"
SCENARIO = "parked_runs_wake_in_time"
