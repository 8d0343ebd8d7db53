DESCRIPTION = "A sleep until a date ignores the offset of group time (TM-6)."
MODULE = "fusee.sdk.activation"
FRAGMENT = """\
            op.due_us = min(op.date_us + self.draws.offset_us(), LATEST_US)
"""
INSTEAD = """\
            pass
"""
LEVEL = "clocks"
SCENARIO = "a_correction_returns_to_real_time"
