DESCRIPTION = "Retention does not pause after the clocks have jumped ahead (TM-3)."
MODULE = "fusee.runtime.store_sync.retention_guard"
FRAGMENT = """\
        if has_jumped:
"""
INSTEAD = """\
        if False:
"""
LEVEL = "clocks"
SCENARIO = "a_correction_returns_to_real_time"
