DESCRIPTION = "The oracle does not record that writes have completed."
MODULE = "sim.checkers.written_frames"
FRAGMENT = """\
        if frame is not None:
            frame.is_done = True
"""
INSTEAD = """\
        if frame is not None:
            frame.is_done = False
"""
LEVEL = "byte"
SCENARIO = "new_logs_are_empty"
NOTICED = "violation"
