DESCRIPTION = "A cancelled step records its cancellation although it has an undelivered outcome."
MODULE = "fusee.engine.ops.step"
FRAGMENT = """\
        if has_arrived(run, op.position):
            return
        # The step waits"""
INSTEAD = """\
        # The step waits"""
LEVEL = "full"
SCENARIO = "one_step_has_one_outcome"
