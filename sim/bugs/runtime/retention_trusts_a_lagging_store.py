DESCRIPTION = "A new reign looks for overdue runs before its store has caught up (TM-3)."
MODULE = "fusee.runtime.store_sync.retention_guard"
FRAGMENT = """\
        if self._index.state.ts_us < node.inherited[0] - JUMP_US:
"""
INSTEAD = """\
        if False:
"""
LEVEL = "clocks"
SCENARIO = "a_crash_after_a_jump_expires_nothing"
