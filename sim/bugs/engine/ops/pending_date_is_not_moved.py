DESCRIPTION = "A sleep that is pending at a correction ends with its old timer (TM-6)."
MODULE = "fusee.engine.ops.sleep"
FRAGMENT = """\
            if op.due_us > core.log.recent_us:
"""
INSTEAD = """\
            if False:
"""
LEVEL = "clocks"
SCENARIO = "a_correction_returns_to_real_time"
