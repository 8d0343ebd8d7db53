DESCRIPTION = "A cancelled step records its cancellation although it has an undelivered outcome."
MODULE = "fusee.engine.ops.step"
FRAGMENT = """\
        if has_arrived(run, op.position):
            return
        # Behind its gate"""
INSTEAD = """\
        # Behind its gate"""
LEVEL = "full"
SCENARIO = "one_step_has_one_outcome"
