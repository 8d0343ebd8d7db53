DESCRIPTION = "Retention takes the time of a start for the end of an outage (TM-3)."
MODULE = "fusee.runtime.store_sync.retention_guard"
FRAGMENT = """\
            has_jumped = self._follows_gap(now_us, now_ns)
"""
INSTEAD = """\
            has_jumped = False
"""
LEVEL = "clocks"
SCENARIO = "a_correction_outlives_restarts"
