DESCRIPTION = "A schedule keeps the cursor that a wrong clock has moved (TM-8)."
MODULE = "fusee.sdk.schedules.workflow_v1"
FRAGMENT = """\
            after_s, carried_s = now_us // US_PER_S, None
"""
INSTEAD = """\
            pass
"""
LEVEL = "clocks"
SCENARIO = "a_correction_returns_to_real_time"
