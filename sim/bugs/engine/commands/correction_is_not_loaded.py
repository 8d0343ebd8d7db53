DESCRIPTION = "A new reign does not load the corrections of group time (TM-4)."
MODULE = "fusee.engine.commands.clock"
FRAGMENT = """\
        core.adopt_corrections(read_corrections(core.table))
"""
INSTEAD = """\
        pass
"""
LEVEL = "clocks"
SCENARIO = "a_correction_outlives_restarts"
