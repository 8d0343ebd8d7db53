DESCRIPTION = "A correction does not give closed runs back what the jump took (TM-7)."
MODULE = "fusee.engine.projection.retention"
FRAGMENT = """\
        if passed_us < entry.last_expiry_us:
"""
INSTEAD = """\
        if False:
"""
LEVEL = "clocks"
SCENARIO = "a_correction_outlasts_the_pause_of_retention"
