DESCRIPTION = "The oracle does not remember the frame of batch 2."
MODULE = "sim.checkers.written_frames"
FRAGMENT = """\
            self.frames.append(frame)
"""
INSTEAD = """\
            if frame.batch_op != 2:
                self.frames.append(frame)
"""
LEVEL = "byte"
SCENARIO = "missing_durable_batches_are_detected"
NOTICED = "violation"
