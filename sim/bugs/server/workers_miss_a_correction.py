DESCRIPTION = "A worker ignores its server's corrections of group time (TM-4)."
MODULE = "fusee.worker.controller"
FRAGMENT = """\
        core.adopt_corrections(state.corrections)
"""
INSTEAD = """\
        pass
"""
LEVEL = "clocks"
SCENARIO = "workers_follow_a_correction"
